/**
 * The control socket of a running mesh, which serves every mesh command. Access is by file mode 0600, and every client
 * is treated as the owner, because Node does not expose peer credentials. The socket only reads shared memory and
 * forwards messages, so it responds even while every worker is blocked.
 */
import type { Mesh } from "../../base/api/mesh/mesh-api.ts";
import { whenFree } from "../../base/platform/deploys.ts";
import { lockFolder } from "../../base/platform/locks/directory-lock.ts";
import type { Command } from "../command/command.ts";
import type { Size } from "../command/mesh-connection.ts";
import type { Authorizer } from "../operator/authorizer.ts";
import { makeFolders, socketPath } from "../process/socket-path.ts";
import { ConsoleError, NoMeshError } from "../terminal/exit.ts";
import { ControlClient } from "./control-client.ts";
import { serveConnection } from "./control-connection.ts";
import { type Control, listenForConsoles } from "./control-server.ts";

export type { Control };

const LOCK_WAIT_MS = 10_000;

/** What {@link openControl} needs. */
export interface ControlOptions {
  /** Data directory. */
  readonly data: string;
  readonly env: NodeJS.ProcessEnv;
  readonly commands: readonly Command[];
  /** Read for each connection, so a getter can follow the mesh. */
  readonly size: Size;
  /** Resolves when the mesh has started. The socket is bound before the boot, so that two boots cannot overlap. */
  readonly mesh: Promise<Mesh>;
  /** Aborts the start, for a `stop` command that has waited for it in vain. */
  readonly abortStart?: () => void;
  /** Authorizes and audits every command. Without a gate, neither happens. */
  readonly authorizer?: Authorizer;
}

/**
 * Opens the control socket of a data directory. Replaces a stale socket. If a mesh is already running, rejects with
 * CONSOLE_RUNNING and its process id, and with CONSOLE_LOCKED if another is still starting after ten seconds.
 */
export async function openControl(options: ControlOptions): Promise<Control> {
  const { data, env } = options;
  const path = socketPath(data, env);
  makeFolders(data, path);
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
    return await listenForConsoles({
      data,
      path,
      keepsProcessAlive: true,
      serve: (socket) => serveConnection(socket, options),
    });
  } finally {
    lock.release();
  }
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
