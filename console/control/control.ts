/**
 * The control socket of a running mesh, which serves every mesh command. Access is by file mode 0600, and every client
 * is treated as the owner, because Node does not expose peer credentials. The socket only reads shared memory and
 * forwards messages, so it responds even while every shard is blocked.
 */
import { once } from "node:events";
import { chmodSync, rmSync, writeFileSync } from "node:fs";
import { createServer, type Server, type Socket } from "node:net";
import type { Mesh } from "../../api/mesh/mesh-api.ts";
import { whenFree } from "../../platform/deploys.ts";
import { lockFolder } from "../../platform/files/directory-lock.ts";
import type { Command } from "../command/command.ts";
import type { Size } from "../command/mesh-connection.ts";
import type { Authorizer } from "../operator/authorizer.ts";
import { hasPipes, makeFolders, newPipeName, pidPath, socketPath } from "../process/socket-path.ts";
import { ConsoleError, errorMessageOf, NoMeshError } from "../terminal/exit.ts";
import { ControlClient } from "./control-client.ts";
import { serveConnection } from "./control-connection.ts";

/** Maximum concurrent clients. Further ones get an error and are closed. */
const MAX_CLIENTS = 64;
const LOCK_WAIT_MS = 10_000;

/** What {@link openControl} needs. */
export interface ControlOptions {
  /** Data directory. */
  readonly data: string;
  readonly env: NodeJS.ProcessEnv;
  readonly commands: readonly Command[];
  readonly size: Size;
  /** Resolves when the mesh has started. The socket is bound before the boot, so that two boots cannot overlap. */
  readonly mesh: Promise<Mesh>;
  /** Authorizes and audits every command. Without a gate, neither happens. */
  readonly authorizer?: Authorizer;
}

/** An open control socket. */
export interface Control {
  readonly path: string;
  /** Closes the socket and every connection, and removes its file. */
  close(): Promise<void>;
}

/**
 * Opens the control socket of a data directory. Replaces a stale socket. If a mesh is already running, rejects with
 * CONSOLE_RUNNING and its process id, and with CONSOLE_LOCKED if another is still starting after ten seconds.
 */
export async function openControl(options: ControlOptions): Promise<Control> {
  const { data, env } = options;
  const path = socketPath(data, env);
  makeFolders(data, path);
  const closers = new Set<() => void>();
  const server = createServer((socket) => accept(socket, closers, options));
  // A connection that cannot be accepted must not end the mesh.
  server.on("error", () => {});
  // Without the lock, two concurrent starts could both find the socket stale and remove each other's new one.
  const lockPath = `${path}.lock`;
  const lock = await whenFree(() => lockFolder(lockPath), "MESH_DATA_IN_USE", LOCK_WAIT_MS).catch(
    (error) => {
      if (error.code !== "MESH_DATA_IN_USE") throw error;
      const text = `${lockPath}: another process is starting a mesh there; wait for it, or stop it`;
      throw new ConsoleError("CONSOLE_LOCKED", text);
    },
  );
  try {
    await refuseLiving(data, env);
    rmSync(path, { force: true });
    await (hasPipes() ? listenOnPipe : listenOnSocket)(server, path).catch((error) => {
      server.close();
      throw new ConsoleError("CONSOLE_SOCKET", `control socket ${path}: ${errorMessageOf(error)}`);
    });
  } finally {
    lock.release();
  }
  try {
    writeFileSync(pidPath(data), `${process.pid}\n`, { mode: 0o600 });
  } catch (error) {
    // A listening socket would keep the process alive.
    server.close();
    rmSync(pidPath(data), { force: true });
    throw new ConsoleError("CONSOLE_SOCKET", `${pidPath(data)}: ${errorMessageOf(error)}`);
  }
  return {
    path,
    close: async () => {
      rmSync(pidPath(data), { force: true });
      // Node removes only a socket's file.
      if (hasPipes()) rmSync(path, { force: true });
      for (const close of closers) close();
      await new Promise<void>((resolve) => server.close(() => resolve()));
    },
  };
}

async function refuseLiving(data: string, env: NodeJS.ProcessEnv): Promise<void> {
  const living = await ControlClient.connect(data, env).catch((error) => {
    // Nothing is listening: either there is no socket, or its process has died.
    if (!(error instanceof NoMeshError)) throw error;
  });
  if (living === undefined) return;
  living.close();
  throw new ConsoleError(
    "CONSOLE_RUNNING",
    `a mesh is already running in ${data} (process ${living.pid}): ` +
      "attach to it, stop it, or start this one with another --data",
  );
}

async function listenOnSocket(server: Server, path: string): Promise<void> {
  // `listen` creates the socket file synchronously. The umask keeps it private from the first moment.
  const mask = process.umask(0o177);
  try {
    server.listen(path);
  } finally {
    process.umask(mask);
  }
  await once(server, "listening");
  chmodSync(path, 0o600);
}

/** By default, Windows lets only a pipe's owner and the administrators write to it. */
async function listenOnPipe(server: Server, path: string): Promise<void> {
  const name = newPipeName();
  await once(server.listen(name), "listening");
  writeFileSync(path, name, { mode: 0o600 });
}

function accept(socket: Socket, closers: Set<() => void>, options: ControlOptions): void {
  if (closers.size >= MAX_CLIENTS) {
    const message = `${MAX_CLIENTS} consoles are connected, which is the limit: close one and retry`;
    socket.on("error", () => {});
    socket.end(`${JSON.stringify({ id: null, error: { code: "CONSOLE_BUSY", message } })}\n`);
    return;
  }
  const close = serveConnection(socket, options);
  closers.add(close);
  socket.on("close", () => closers.delete(close));
}
