// Kept in the declarations: they use AsyncDisposable, which the default libraries of tsc lack.
/// <reference lib="esnext.disposable" preserve="true" />
import type { Mesh } from "../../base/api/mesh/mesh-api.ts";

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

/**
 * Serves the dashboard, the CLI commands, `/metrics` and `/healthz` for a mesh in this process. Rejects with
 * CONSOLE_PORT_TAKEN if the port is in use, and with InvalidOptionError for a bad option.
 *
 * Access is by token only. This server has no operator logins or invitations, and its token keeps `tokenRole` after an
 * operator is enrolled. For logins, serve the dashboard with `mesh-30k dashboard` or `mesh-30k start`.
 *
 * @example
 * const server = await serveMesh(mesh, { port: 7300 });
 * console.log(server.url);
 */
export async function serveMesh(mesh: Mesh, options: ServeOptions = {}): Promise<MeshServer> {
  // This function is all that a program loads of the console until it serves a mesh.
  const { openEmbeddedServer } = await import("./embedded-server.ts");
  return openEmbeddedServer(mesh, options);
}
