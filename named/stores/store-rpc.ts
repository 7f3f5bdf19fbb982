/** Gives workers access to the store on the main thread. */

import { type PackedAgents, packAgents, unpackAgents } from "./packed-agents.ts";
import type { StoreAccess } from "./store.ts";

type Method = keyof StoreAccess;

/** A call of one of the store's methods. */
export interface StoreRequest {
  readonly type: "store";
  readonly method: Method;
  readonly args: readonly unknown[];
}

/** The worker's end, over a function that calls {@link serveStore} on main. */
export function remoteStore(call: (request: StoreRequest) => Promise<unknown>): StoreAccess {
  const method =
    (name: Method) =>
    (...args: unknown[]): Promise<never> =>
      call({ type: "store", method: name, args }) as Promise<never>;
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
export function serveStore(store: StoreAccess, { method, args }: StoreRequest): Promise<unknown> {
  if (method === "save") return store.save(unpackAgents(args[0] as PackedAgents));
  const serve = store[method];
  return serve === undefined ? Promise.resolve(undefined) : Reflect.apply(serve, store, args);
}
