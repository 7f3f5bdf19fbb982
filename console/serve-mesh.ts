// Kept in the declarations: they use AsyncDisposable, which the default libraries of tsc lack.
/// <reference lib="esnext.disposable" preserve="true" />
import { InvalidOptionError } from "../api/actor/errors.ts";
import type { Mesh } from "../api/mesh/mesh-api.ts";
import { isLoopback } from "./command/listen-address.ts";

/** Options of {@link serveMesh}. */
export interface ServeOptions {
  /** Default 127.0.0.1: this machine only. */
  readonly host?: string;
  /** Default 0, which picks a free port. */
  readonly port?: number;
  /** 32 characters or more. Default: 256 random bits. */
  readonly token?: string;
  /**
   * Role of the token: `observe` reads, `operate` also changes the mesh, `admin` (the default on loopback) also runs
   * destructive commands.
   */
  readonly tokenRole?: "observe" | "operate" | "admin";
  /** Certificate chain and private key in PEM. Enables TLS 1.3, and is required for a non-loopback host. */
  readonly tls?: { readonly cert: string | Uint8Array; readonly key: string | Uint8Array };
}

/** The HTTP server of a mesh. Closing it leaves the mesh running. */
export interface MeshServer extends AsyncDisposable {
  /** `http://127.0.0.1:7300` */
  readonly origin: string;
  /** The dashboard URL, including the token. */
  readonly url: string;
  readonly token: string;
  close(): Promise<void>;
}

const MIN_TOKEN = 32;

/**
 * Serves the dashboard, the CLI commands, `/metrics` and `/healthz` for a mesh in this process. Access is by token;
 * operator login is available only under `mesh-30k start`. Rejects with CONSOLE_PORT_TAKEN if the port is in use, and
 * with InvalidOptionError for a bad option.
 *
 * @example
 * const server = await serveMesh(mesh, { port: 7300 });
 * console.log(server.url);
 */
export async function serveMesh(mesh: Mesh, options: ServeOptions = {}): Promise<MeshServer> {
  const { host = "127.0.0.1", port = 0 } = options;
  if (!Number.isInteger(port) || port < 0 || port > 65_535)
    throw new InvalidOptionError("port", port, "a port from 0 to 65535");
  if (options.token !== undefined && !/^[\w.~+/=-]{32,}$/.test(options.token))
    throw new InvalidOptionError(
      "token",
      `${String(options.token).length} characters`,
      `${MIN_TOKEN} or more letters, digits and -._~+/=`,
    );
  const { tls } = options;
  const isBeyond = !isLoopback(host);
  if (isBeyond && tls === undefined)
    throw new InvalidOptionError("host", host, "a loopback address, unless tls is set");
  // Import lazily, so that programs that never serve a mesh do not load the server.
  const [{ COMMANDS }, { HttpServer }, { randomToken }, { Authorizer }] = await Promise.all([
    import("./commands.ts"),
    import("./http-server.ts"),
    import("./http/http-token.ts"),
    import("./operator/authorizer.ts"),
  ]);
  const token = options.token ?? randomToken();
  const server = await HttpServer.open({
    address: { host, port },
    token,
    // An embedding program manages its own logins.
    commands: COMMANDS.filter(({ name }) => name !== "operators" && name !== "sessions"),
    mesh: Promise.resolve(mesh),
    // This gate keeps its audit log in memory only.
    authorizer: new Authorizer({
      tokenRole: options.tokenRole ?? (isBeyond ? "observe" : "admin"),
    }),
    ...(tls !== undefined && {
      tls: { cert: Buffer.from(tls.cert), key: Buffer.from(tls.key), renewed: () => undefined },
    }),
  });
  const close = (): Promise<void> => server.close();
  const { origin, url } = server;
  return { origin, url, token, close, [Symbol.asyncDispose]: close };
}
