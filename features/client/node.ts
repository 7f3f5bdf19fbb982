/** `mesh-30k/client` for Node: keys are kept in files, and the WebSocket is that of `ws`, which takes a `ca`. */
import { AsyncLocalStorage } from "node:async_hooks";
import type { UntypedKinds } from "../../base/api/named/handle.ts";
import { WebSocket } from "../../base/platform/websocket.ts";
import type { Gateway, GatewayOptions, JoinOptions, Link } from "./api.ts";
import { fileKeyStore } from "./file-key-store.ts";
import { joinOne, openGateway, type Runtime } from "./gateway.ts";
import type { ConnectOptions, MeshClient } from "./mesh/api.ts";
import { connectOver } from "./mesh/connect.ts";

export * from "./exports.ts";
export { fileKeyStore };

const RUNTIME: Runtime = {
  openSocket: (url, { ca }) =>
    new WebSocket(url, { perMessageDeflate: false, ...(ca && { ca: Buffer.from(ca) }) }),
  defaultKeyStore: () => fileKeyStore(),
  handlerScope: new AsyncLocalStorage(),
};

/**
 * Joins a running mesh as the agent `kind:key`, and stays joined until the link is closed: the client sends heartbeats
 * and reconnects. Rejects with InvalidOptionError, with JoinError for a wrong URL, token or name, and with
 * MESH_KEY_STORE. `Kinds` is the type of the `kinds` module of the mesh, for `link.get`.
 *
 * @example
 * const link = await joinMesh({
 *   url: "ws://127.0.0.1:7300/join", kind: "lamp", key: "porch", joinToken,
 *   actions: { flash: (ctx, color: string) => console.log(color) },
 * });
 */
export function joinMesh<Kinds = UntypedKinds, Message = unknown>(
  options: JoinOptions<Message>,
): Promise<Link<Kinds>> {
  return joinOne(options, RUNTIME) as Promise<Link<Kinds>>;
}

/** A gateway, which joins many agents over one connection. Throws InvalidOptionError. */
export function createGateway<Kinds = UntypedKinds>(options: GatewayOptions): Gateway<Kinds> {
  return openGateway(options, RUNTIME) as Gateway<Kinds>;
}

/**
 * Connects to a server that has called `attachMesh`, and reconnects until `close`. Rejects with InvalidOptionError,
 * MESH_UNREACHABLE, MESH_UNAUTHENTICATED or MESH_BUSY. `Kinds` is the type of the kinds module.
 *
 * @example
 * const mesh = await connectMesh<typeof kinds>({ url: "ws://127.0.0.1:3000/mesh", token });
 * await mesh.get("room", "lobby").say("hello");
 */
export function connectMesh<Kinds = UntypedKinds>(
  options: ConnectOptions,
): Promise<MeshClient<Kinds>> {
  return connectOver((url) => RUNTIME.openSocket(url, options), options);
}
