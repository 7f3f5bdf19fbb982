/** Gives workers access to the store: on its own thread if it has one, or else on the main thread. */
import type { MessagePort } from "node:worker_threads";
import { MeshError } from "../../../base/api/actor/errors.ts";
import { DatabaseClient } from "../../../base/platform/databases/database-thread.ts";
import { type PackedAgents, packAgents, unpackAgents } from "./packed-agents.ts";
import type { StoreAccess } from "./store.ts";

/** Size of the reused buffer for saving agents, bytes. It fits a typical batch with its profiles. */
const BATCH_MEMORY_BYTES = 2 * 1024 * 1024;

type Method = keyof StoreAccess;

/** A call of one of the store's methods. */
export interface StoreRequest {
  readonly type: "store";
  readonly method: Method;
  readonly args: readonly unknown[];
}

/** Carries out a request. */
export type StoreCall = (request: StoreRequest) => Promise<unknown>;

/** Sends requests straight to the store's thread, so that they do not wait for the host program on main. */
export function bypassMain(callMain: StoreCall): StoreCall {
  let connected: Promise<DatabaseClient | undefined> | undefined;
  const reconnect = (): void => {
    connected = undefined;
  };
  const toError = ({ message }: Error): MeshError =>
    new MeshError("MESH_STORE", `the store of named agents: ${message}`);
  const connect = async (): Promise<DatabaseClient | undefined> => {
    const port = (await callMain({ type: "store", method: "connect", args: [] })) as
      | MessagePort
      | undefined;
    return (
      port && new DatabaseClient(port.on("close", reconnect), { toError, unrefWhenIdle: true })
    );
  };
  return async (request) => {
    const { method, args } = request;
    connected ??= connect();
    const client = await connected.catch((error) => {
      reconnect();
      throw error;
    });
    if (client === undefined || method === "nameFilter") return callMain(request);
    return client.call(method, args);
  };
}

/** A worker's proxy of the store. `call` sends each request, for example to {@link serveStore} on main. */
export function remoteStore(call: StoreCall): StoreAccess {
  const method =
    (name: Method) =>
    (...args: unknown[]): Promise<never> =>
      call({ type: "store", method: name, args }) as Promise<never>;
  // The shared buffer for the next batch; undefined while a save uses it. Copying each batch instead would pile up
  // garbage on the store's thread. Transferring it would make V8 discard and slow down all of the thread's code that
  // uses typed arrays.
  let idle: Uint8Array | undefined;
  return {
    load: method("load"),
    save(agents) {
      const memory = idle ?? new Uint8Array(new SharedArrayBuffer(BATCH_MEMORY_BYTES));
      idle = undefined;
      return method("save")(packAgents(agents, memory)).then((refused) => {
        // Reuse the buffer only after success. After an error, the store may still be reading it.
        idle = memory;
        return refused;
      });
    },
    saveBody: method("saveBody"),
    loadBody: method("loadBody"),
    rows: method("rows"),
    reindex: method("reindex"),
    scanIndex: method("scanIndex"),
    countIndex: method("countIndex"),
    names: method("names"),
    counts: method("counts"),
    due: method("due"),
    nameFilter: method("nameFilter"),
  };
}

/** Carries out a worker's store request on the main thread. */
export function serveStore(store: StoreAccess, { method, args }: StoreRequest): Promise<unknown> {
  if (method === "save") {
    const packed = args[0] as PackedAgents;
    // Copy the bytes, because a store may keep the records and the worker reuses their memory.
    return store.save(unpackAgents({ ...packed, bytes: packed.bytes.slice() }));
  }
  const serve = store[method];
  return serve === undefined ? Promise.resolve(undefined) : Reflect.apply(serve, store, args);
}
