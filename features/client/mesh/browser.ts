/** `connectMesh` for browsers and edge runtimes. It is also the entry of `mesh-30k/client/connect.js`. */
import { InvalidOptionError } from "../../../base/api/actor/errors.ts";
import type { UntypedKinds } from "../../../base/api/named/handle.ts";
import type { Socket } from "../websocket-transport.ts";
import type { ConnectOptions, MeshClient } from "./api.ts";
import { connectOver } from "./connect.ts";

export { InvalidOptionError, MeshError } from "../../../base/api/actor/errors.ts";

/**
 * Connects to a server that has called `attachMesh`, and reconnects until `close`. Rejects with InvalidOptionError,
 * MESH_UNREACHABLE, MESH_UNAUTHENTICATED or MESH_BUSY. `Kinds` is the type of the kinds module.
 *
 * @example
 * const mesh = await connectMesh<typeof kinds>({ url: "ws://127.0.0.1:3000/mesh", token });
 * await mesh.get("room", "lobby").say("hello");
 */
export async function connectMesh<Kinds = UntypedKinds>(
  options: ConnectOptions = {},
): Promise<MeshClient<Kinds>> {
  if (options?.ca !== undefined)
    throw new InvalidOptionError("ca", "a certificate", "none outside Node");
  const web = globalThis as unknown as { readonly WebSocket: new (url: string) => Socket };
  return connectOver((url) => new web.WebSocket(url), options);
}
