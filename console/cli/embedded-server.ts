import { InvalidOptionError } from "../../base/api/actor/errors.ts";
import { knownOptions, type TableOf } from "../../base/api/actor/known-options.ts";
import type { Mesh } from "../../base/api/mesh/mesh-api.ts";
import { randomToken } from "../http/http-token.ts";
import { HttpServer } from "../http-server.ts";
import { Authorizer } from "../operator/authorizer.ts";
import { ROLES } from "../operator/role.ts";
import { isLoopback } from "../process/listen-address.ts";
import { COMMANDS } from "./commands.ts";
import type { MeshServer, ServeOptions } from "./serve-mesh.ts";

const MIN_TOKEN = 32;
const OPTIONS: TableOf<ServeOptions> = {
  host: "string",
  port: true,
  token: true,
  tokenRole: true,
  tls: { cert: true, key: true },
};

/** See `serveMesh`. */
export async function openEmbeddedServer(mesh: Mesh, given: ServeOptions): Promise<MeshServer> {
  const options = knownOptions("options", given, OPTIONS);
  const { host = "127.0.0.1", port = 0 } = options;
  if (!Number.isInteger(port) || port < 0 || port > 65_535)
    throw new InvalidOptionError("port", port, "a port from 0 to 65535");
  if (options.token !== undefined && !/^[\w.~+/=-]{32,}$/.test(options.token))
    throw new InvalidOptionError(
      "token",
      `${String(options.token).length} characters`,
      `${MIN_TOKEN} or more letters, digits and -._~+/=`,
    );
  const { tls, tokenRole } = options;
  if (tokenRole !== undefined && !ROLES.includes(tokenRole))
    throw new InvalidOptionError("tokenRole", tokenRole, `one of ${ROLES.join(", ")}`);
  const isBeyond = !isLoopback(host);
  if (isBeyond && tls === undefined)
    throw new InvalidOptionError("host", host, "a loopback address, unless tls is set");
  const token = options.token ?? randomToken();
  const server = await HttpServer.open({
    address: { host, port },
    token,
    // An embedding program manages its own logins.
    commands: COMMANDS.filter(({ name }) => name !== "operators" && name !== "sessions"),
    mesh: Promise.resolve(mesh),
    // This gate keeps its audit log in memory only.
    authorizer: new Authorizer({
      tokenRole: tokenRole ?? (isBeyond ? "observe" : "admin"),
    }),
    ...(tls !== undefined && {
      tls: { cert: Buffer.from(tls.cert), key: Buffer.from(tls.key), renewed: () => undefined },
    }),
  });
  const close = (): Promise<void> => server.close();
  const { origin, url } = server;
  return { origin, url, token, close, [Symbol.asyncDispose]: close };
}
