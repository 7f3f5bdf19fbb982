/** The listening end of a control socket. It is all that an embedded mesh loads of the console until a client connects. */
import { once } from "node:events";
import { chmodSync, mkdtempSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { createServer, type Server, type Socket } from "node:net";
import { dirname, join } from "node:path";
import { attempt } from "../../base/coordination/primitives/values.ts";
import { hasPipes, newPipeName, pidPath } from "../process/socket-path.ts";
import { ConsoleError, errorMessageOf } from "../terminal/exit.ts";

/** Maximum concurrent clients. Further ones get an error and are closed. */
const MAX_CLIENTS = 64;

/** An open control socket. */
export interface Control {
  readonly path: string;
  /** Removes the socket's file at once, and resolves when every connection has closed. */
  close(): Promise<void>;
}

/** What {@link listenForConsoles} needs. */
export interface ControlServerOptions {
  /** The data directory, and the socket's path. Both directories exist. */
  readonly data: string;
  readonly path: string;
  readonly keepsProcessAlive: boolean;
  /** Serves a connection, and returns a function that closes it. */
  serve(socket: Socket): () => void;
}

/** Listens in place of any earlier socket, and writes the pid file. Rejects with CONSOLE_SOCKET. */
export async function listenForConsoles(options: ControlServerOptions): Promise<Control> {
  const { data, path, keepsProcessAlive, serve } = options;
  const closers = new Set<() => void>();
  const server = createServer((socket) => {
    // A client that disconnects abruptly must not crash the mesh.
    socket.on("error", () => socket.destroy());
    if (!keepsProcessAlive) socket.unref();
    if (closers.size >= MAX_CLIENTS) return refuseBusy(socket);
    const close = serve(socket);
    closers.add(close);
    socket.on("close", () => closers.delete(close));
  });
  // A connection that cannot be accepted must not end the mesh.
  server.on("error", () => {});
  if (!keepsProcessAlive) server.unref();

  async function close(): Promise<void> {
    // The next start replaces a file that cannot be removed.
    for (const file of [pidPath(data), path]) attempt(() => rmSync(file, { force: true }));
    for (const closeConnection of closers) closeConnection();
    await new Promise<void>((resolve) => server.close(() => resolve()));
  }

  let failing = `control socket ${path}`;
  try {
    await (hasPipes() ? listenOnPipe : listenOnSocket)(server, path);
    failing = pidPath(data);
    writeFileSync(pidPath(data), `${process.pid}\n`, { mode: 0o600 });
  } catch (error) {
    await close();
    throw new ConsoleError("CONSOLE_SOCKET", `${failing}: ${errorMessageOf(error)}`);
  }
  return { path, close };
}

/**
 * The socket is made in a private directory and moved into place, so that no other user can connect before it has its
 * mode. A umask would also apply to the files that other threads create meanwhile.
 */
async function listenOnSocket(server: Server, path: string): Promise<void> {
  // The temporary path is as long as that of `mesh.sock`, so it is within the limit too.
  const directory = mkdtempSync(join(dirname(path), "s"));
  const temporary = join(directory, "s");
  try {
    // Under `node:cluster`, the primary process would otherwise own the socket.
    await once(server.listen({ path: temporary, exclusive: true }), "listening");
    chmodSync(temporary, 0o600);
    renameSync(temporary, path);
  } finally {
    rmSync(directory, { recursive: true, force: true });
  }
}

/** By default, Windows lets only a pipe's owner and the administrators write to it. */
async function listenOnPipe(server: Server, path: string): Promise<void> {
  const name = newPipeName();
  await once(server.listen({ path: name, exclusive: true }), "listening");
  rmSync(path, { force: true });
  writeFileSync(path, name, { mode: 0o600 });
}

function refuseBusy(socket: Socket): void {
  const message = `${MAX_CLIENTS} consoles are connected, which is the limit: close one and retry`;
  socket.end(`${JSON.stringify({ id: null, error: { code: "CONSOLE_BUSY", message } })}\n`);
}
