import { Worker } from "node:worker_threads";
import { MeshError } from "../../api/actor/errors.ts";
import { type ConflictLog, LOG_VERBS } from "../../api/mesh/conflict-log.ts";
import { codeUrl, loaderFlags } from "../../platform/package-files.ts";
import { PendingRequests } from "../../platform/pending-requests.ts";
import { makeLogSigner } from "../../trust/keys/log-signer.ts";
import type { StorePlan } from "./store-plan.ts";

/** Input of the log thread: a data directory, or a shared store plus the directory for this node's local files. */
export interface LogTask {
  readonly dataDir: string | undefined;
  readonly store?: StorePlan | undefined;
}

/** A method call sent to the log thread. */
export interface LogRequest {
  readonly id: number;
  readonly verb: keyof ConflictLog;
  readonly args: readonly unknown[];
}

/** An error in a form that can cross threads. */
export interface LogError {
  readonly code: string;
  readonly sentence: string;
}

/** A reply from the log thread. Id 0 carries the {@link OpenedLog}, and −1 reports the store's reachability. */
export interface LogAnswer {
  readonly id: number;
  readonly value?: unknown;
  readonly error?: LogError;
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

const NOBODY: LogListener = { onOpen: () => {}, onLink: () => {} };

/**
 * Opens the conflict log of a data directory or store on a dedicated thread, so that no disk or server blocks the mesh.
 * Rejects like `SqliteLog` and `PostgresLog.open`. If the thread dies, pending calls reject with MESH_CONFLICT_LOG, and
 * the next call starts a new thread.
 */
export async function openLog(task: LogTask, listener: LogListener = NOBODY): Promise<ConflictLog> {
  // Create the signer before the thread starts, because this process's audit log uses the same one.
  if (task.dataDir !== undefined) makeLogSigner(task.dataDir, process.env);
  let client = new LogClient(task, listener);
  await client.opened;
  const log: Record<string, unknown> = {};
  for (const verb of LOG_VERBS) {
    log[verb] = async (...args: unknown[]): Promise<unknown> => {
      if (client.isGone && verb !== "close") {
        client = new LogClient(task, listener);
        await client.opened;
      }
      return client.call(verb, args);
    };
  }
  return log as unknown as ConflictLog;
}

/** How long to wait for the thread of a closed log to end, ms. */
const EXIT_MS = 2_000;
/** The thread's young generation, MiB. Its garbage is short-lived, and a larger one would only hold more of it. */
const YOUNG_MIB = 4;

class LogClient {
  readonly opened: Promise<unknown>;
  readonly #worker: Worker;
  /** Id 0 is the opening of the log, which the thread answers unasked. */
  readonly #waiting = new PendingRequests(0);
  #exitError: Error | undefined;

  readonly #listener: LogListener;

  constructor(workerData: LogTask, listener: LogListener) {
    this.#listener = listener;
    const url = codeUrl("conflicts/store/log-thread.ts");
    this.#worker = new Worker(url, {
      workerData,
      execArgv: loaderFlags(),
      resourceLimits: { maxYoungGenerationSizeMb: YOUNG_MIB },
    });
    // Only pending calls keep the process alive, not the idle thread.
    this.#worker.unref();
    this.#worker.on("message", (answer: LogAnswer) => this.#onAnswer(answer));
    this.#worker.on("error", (error) => this.#onEnd(error));
    this.#worker.on("exit", () => this.#onEnd(new Error("its thread has exited")));
    this.opened = this.#request();
  }

  get isGone(): boolean {
    return this.#exitError !== undefined;
  }

  async call(verb: keyof ConflictLog, args: readonly unknown[]): Promise<unknown> {
    if (this.#exitError !== undefined) {
      if (verb === "close") return undefined;
      throw this.#exitError;
    }
    const answer = this.#request((id) =>
      this.#worker.postMessage({ id, verb, args } satisfies LogRequest),
    );
    return verb === "close" ? answer.finally(() => this.#untilExit()) : answer;
  }

  /** libsql removes the log's temporary files only when its thread ends. Until then the directory cannot be copied. */
  #untilExit(): Promise<void> {
    return new Promise((resolve) => {
      if (this.#exitError !== undefined) return resolve();
      const late = setTimeout(resolve, EXIT_MS);
      this.#worker.once("exit", () => {
        clearTimeout(late);
        resolve();
      });
    });
  }

  #request(send?: (id: number) => void): Promise<unknown> {
    return new Promise((resolve, reject) => {
      this.#waiting.add({ resolve, reject }, send);
      this.#worker.ref();
    });
  }

  #onAnswer({ id, value, error }: LogAnswer): void {
    if (id < 0) {
      this.#listener.onLink(error?.sentence);
      return;
    }
    if (id === 0 && error === undefined) this.#listener.onOpen(value as OpenedLog);
    const waiting = this.#waiting.take(id);
    if (waiting === undefined) return;
    if (this.#waiting.size === 0) this.#worker.unref();
    if (error === undefined) waiting.resolve(value);
    else waiting.reject(new MeshError(error.code, error.sentence));
  }

  #onEnd(cause: unknown): void {
    this.#exitError ??= new MeshError(
      "MESH_CONFLICT_LOG",
      `the conflict log cannot be reached: ${(cause as Error).message}`,
      { cause },
    );
    this.#waiting.rejectAll(this.#exitError);
  }
}
