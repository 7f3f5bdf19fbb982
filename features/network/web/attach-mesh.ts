import type { Mesh } from "../../../base/api/mesh/mesh-api.ts";
import type { AttachOptions, ClientUser, MeshClients } from "./api.ts";

/**
 * Serves a mesh's named agents on the application's HTTP, HTTPS or HTTP/2 server: to `connectMesh` at `path`, and to
 * `POST path/kind/key/action`. Other requests and upgrades are left alone. Rejects with InvalidOptionError and
 * MESH_STOPPED.
 *
 * @example
 * const clients = await attachMesh(mesh, server, {
 *   authenticate: ({ token }) => userOf(token),
 *   allow: ({ user, kind, key }) => kind === "cart" && key === user.id,
 * });
 */
export async function attachMesh<User extends ClientUser = ClientUser>(
  mesh: Mesh,
  server: { readonly listening: boolean },
  options: AttachOptions<User> = {},
): Promise<MeshClients<User>> {
  // Imported lazily, so that a mesh without clients does not load their server.
  const { serveClients } = await import("./serve-clients.ts");
  const clients = serveClients(mesh, server, options) as MeshClients<User>;
  // `listen(port, "127.0.0.1")` takes effect a few ticks later, and programs read `server.address()` right after this call.
  await new Promise((resolve) => setImmediate(resolve));
  return clients;
}
