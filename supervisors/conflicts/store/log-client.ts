import { MeshError } from "../../../api/actor/errors.ts";
import { type ConflictLog, LOG_VERBS } from "../../../api/mesh/conflict-log.ts";
import { DatabaseThread } from "../../../platform/databases/database-thread.ts";
import { makeLogSigner } from "../../../platform/trust/keys/log-signer.ts";
import type { StorePlan } from "./store-plan.ts";

/** Input of the log thread: a data directory, or a shared store plus the directory for this node's local files. */
export interface LogTask {
  readonly dataDir: string | undefined;
  readonly store?: StorePlan | undefined;
}

/** Facts about a log that has been opened. */
export interface OpenedLog {
  /** This node's name in a shared store. */
  readonly node?: string;
  /** Number of entries in an older, unsigned log that was adopted on this open. */
  readonly takenOver?: number | undefined;
}

/** Notifications from the log thread. */
export interface LogListener {
  onOpen(log: OpenedLog): void;
  /** Called with the error when the store becomes unreachable, and with undefined when it is back. */
  onLink(trouble: string | undefined): void;
}

/** How long to wait for the thread of a closed log to end, ms. Until then its directory cannot be copied. */
const EXIT_MS = 2_000;

/**
 * Opens the conflict log of a data directory or store on a dedicated thread, so that no disk or server blocks the mesh.
 * Rejects like `SqliteLog` and `PostgresLog.open`. If the thread dies, pending calls reject with MESH_CONFLICT_LOG, and
 * the next call starts a new thread.
 */
export async function openLog(task: LogTask, listener: LogListener): Promise<ConflictLog> {
  // Create the signer before the thread starts, because this process's audit log uses the same one.
  if (task.dataDir !== undefined) makeLogSigner(task.dataDir, process.env);
  let thread: DatabaseThread;
  const start = async (): Promise<void> => {
    thread = new DatabaseThread("supervisors/conflicts/store/log-thread.ts", {
      workerData: task,
      unrefWhenIdle: true,
      toError: (cause) =>
        new MeshError("MESH_CONFLICT_LOG", `the conflict log cannot be reached: ${cause.message}`, {
          cause,
        }),
      onNotification: (trouble) => listener.onLink(trouble as string | undefined),
    });
    listener.onOpen(await thread.call("open"));
  };
  await start();
  const log: Record<string, unknown> = {};
  for (const verb of LOG_VERBS) {
    log[verb] = async (...args: unknown[]): Promise<unknown> => {
      if (verb === "close") return close(thread);
      if (thread.hasExited) await start();
      return thread.call(verb, args);
    };
  }
  return log as unknown as ConflictLog;
}

async function close(thread: DatabaseThread): Promise<void> {
  if (thread.hasExited) return;
  try {
    await thread.call("close");
  } finally {
    await new Promise<void>((resolve) => {
      const timer = setTimeout(resolve, EXIT_MS);
      thread.exited.then(() => {
        clearTimeout(timer);
        resolve();
      });
    });
  }
}
