/** Gives workers access to the store on the main thread. */

import { type PackedAgents, packAgents, unpackAgents } from "./packed-agents.ts";
import type { StoreAccess } from "./store.ts";

type Method = keyof StoreAccess;
type StoreRequest = readonly [method: Method, ...args: unknown[]];

/** The worker's end, over a function that calls {@link serveStore} on main. */
export function remoteStore(call: (request: unknown) => Promise<unknown>): StoreAccess {
  const method =
    (name: Method) =>
    (...args: unknown[]): Promise<never> =>
      call([name, ...args] satisfies StoreRequest) as Promise<never>;
  return {
    load: method("load"),
    save: (agents) => method("save")(packAgents(agents)),
    saveBody: method("saveBody"),
    loadBody: method("loadBody"),
    rows: method("rows"),
    reindex: method("reindex"),
    countIndex: method("countIndex"),
    names: method("names"),
    counts: method("counts"),
    due: method("due"),
    nameFilter: method("nameFilter"),
  };
}

/** Main's end: carries out one request. */
export function serveStore(store: StoreAccess, request: unknown): Promise<unknown> {
  const [method, ...args] = request as StoreRequest;
  if (method === "save") return store.save(unpackAgents(args[0] as PackedAgents));
  const serve = store[method];
  return serve === undefined ? Promise.resolve(undefined) : Reflect.apply(serve, store, args);
}
