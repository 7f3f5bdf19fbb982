import type { MessagePort } from "node:worker_threads";
import { MeshError } from "../../../base/api/actor/errors.ts";
import {
  type Append,
  type ConflictLog,
  forwardingLog,
  promised,
} from "../../../base/api/services/conflict-log.ts";
import { DatabaseThread } from "../../../base/platform/databases/database-thread.ts";
import { servePassword } from "../../../base/platform/databases/postgres-password.ts";
import type { StorePlan } from "../../../base/platform/databases/store-plan.ts";
import { neverLogged } from "../../../base/platform/files/data-paths.ts";
import { withinMs } from "../../../base/platform/promises.ts";
import { makeLogSigner } from "../../../base/trust/keys/log-signer.ts";
import { MemoryLog } from "./memory-log.ts";

/** Input of the log thread: a data directory, or a shared store plus the directory for this node's local files. */
export interface LogTask {
  readonly dataDir: string | undefined;
  /** A database shared by several nodes, used instead of the data directory. */
  readonly store?: StorePlan | undefined;
}

/** What the log thread receives. A function cannot be sent, so it asks for the store's password through a port. */
export interface LogThreadData extends LogTask {
  readonly passwordPort: MessagePort | undefined;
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
 *
 * A directory without a log gets its files and its thread only at the first entry after the genesis entry, or at the
 * first verification. The caller must hold the directory's lock.
 */
export async function openLog(task: LogTask, listener: LogListener): Promise<ConflictLog> {
  let draft = hasNothingToCheck(task) ? promised(new MemoryLog()) : undefined;
  let genesis: readonly Append[] = [];
  let thread: DatabaseThread | undefined;
  let starting: Promise<void> | undefined;
  const start = async (): Promise<void> => {
    if (thread === undefined || thread.hasExited) {
      // Create the signer before the thread starts, because this process's audit log uses the same one.
      if (thread === undefined && task.dataDir !== undefined)
        makeLogSigner(task.dataDir, process.env);
      thread = startThread(task, listener);
      listener.onOpen(await thread.call("open"));
    }
    if (draft !== undefined && genesis.length > 0) await thread.call("append", [genesis, 0]);
    draft = undefined;
  };
  const call = async (verb: keyof ConflictLog, args: unknown[]): Promise<unknown> => {
    if (verb === "close") {
      await starting?.catch(() => {});
      return thread && close(thread);
    }
    const failure = task.store?.mark?.failure;
    if (failure !== undefined) throw failure;
    const isGenesis = verb === "append" && (args[0] as Append[])[0]?.entry.kind === "genesis";
    if (draft !== undefined && (isGenesis || (verb !== "append" && verb !== "verify"))) {
      if (isGenesis) genesis = args[0] as Append[];
      return Reflect.apply(draft[verb], draft, args);
    }
    if (draft !== undefined || thread?.hasExited) {
      starting ??= start().finally(() => {
        starting = undefined;
      });
      await starting;
    }
    return thread?.call(verb, args);
  };
  if (draft === undefined) await start();
  return forwardingLog(call);
}

/** Whether opening the log could neither fail for a wrong setting nor find entries. */
function hasNothingToCheck({ dataDir, store }: LogTask): boolean {
  const { MESH_KEYS_PASSPHRASE: passphrase, MESH_KEYS_FILE: file } = process.env;
  return store === undefined && !passphrase && !file && neverLogged(dataDir as string);
}

function startThread({ dataDir, store }: LogTask, listener: LogListener): DatabaseThread {
  const passwordPort = store?.password && servePassword(store.password);
  const plain = store && { ...store, password: undefined, mark: undefined };
  return new DatabaseThread("supervisors/conflicts/store/log-thread.ts", {
    workerData: { dataDir, store: plain, passwordPort } satisfies LogThreadData,
    transferList: passwordPort ? [passwordPort] : [],
    unrefWhenIdle: true,
    toError: (cause) =>
      new MeshError("MESH_CONFLICT_LOG", `the conflict log cannot be reached: ${cause.message}`, {
        cause,
      }),
    onNotification: (trouble) => listener.onLink(trouble as string | undefined),
  });
}

async function close(thread: DatabaseThread): Promise<void> {
  if (thread.hasExited) return;
  try {
    await thread.call("close");
  } finally {
    await withinMs(thread.exited, EXIT_MS);
  }
}
