import { Worker } from "node:worker_threads";
import { MeshError } from "../../api/actor/errors.ts";
import { codeUrl, loaderFlags } from "../package-files.ts";
import { PendingRequests } from "../pending-requests.ts";

/** A method call for a database's thread. */
export interface DatabaseRequest<Method extends string = string> {
  readonly id: number;
  readonly method: Method;
  readonly args: readonly unknown[];
}

/** A call's result, or the message and code of its error. Without an id, `value` is a notification. */
export interface DatabaseReply {
  readonly id?: number;
  readonly value?: unknown;
  readonly error?: string;
  readonly code?: string;
}

/** Options of a {@link DatabaseThread}. */
export interface DatabaseThreadOptions {
  readonly workerData: unknown;
  /** Whether the process may exit while no call is pending. */
  readonly unrefWhenIdle?: boolean;
  /** Makes the error for the end of the thread, and for a failure that has no code. */
  readonly toError: (cause: Error) => MeshError;
  readonly onNotification?: (value: unknown) => void;
}

/** The thread's young generation, MiB. Its garbage is short-lived, and a larger one would only hold more of it. */
const YOUNG_MIB = 4;

/** A thread that owns a database, so that no other thread waits for a disk or server. */
export class DatabaseThread {
  /** Resolves when the thread has ended. Only then does libsql release a database's files. */
  readonly exited: Promise<void>;
  readonly #worker: Worker;
  readonly #pending = new PendingRequests();
  #exitError: MeshError | undefined;

  /** `entry` is the path of the thread's source file in the package. */
  constructor(
    entry: string,
    { workerData, unrefWhenIdle, toError, onNotification }: DatabaseThreadOptions,
  ) {
    const resourceLimits = { maxYoungGenerationSizeMb: YOUNG_MIB };
    const worker = new Worker(codeUrl(entry), {
      workerData,
      execArgv: loaderFlags(),
      resourceLimits,
    });
    this.#worker = worker;
    worker.on("message", ({ id, value, error, code }: DatabaseReply) => {
      if (id === undefined) return onNotification?.(value);
      const waiter = this.#pending.take(id);
      if (unrefWhenIdle && this.#pending.size === 0) worker.unref();
      if (error === undefined) waiter?.resolve(value);
      else
        waiter?.reject(code === undefined ? toError(new Error(error)) : new MeshError(code, error));
    });
    let cause: Error | undefined;
    worker.on("error", (error) => {
      cause = error;
    });
    this.exited = new Promise((resolve) => {
      worker.on("exit", () => {
        this.#exitError = toError(cause ?? new Error("its thread has exited"));
        this.#pending.rejectAll(this.#exitError);
        resolve();
      });
    });
  }

  get hasExited(): boolean {
    return this.#exitError !== undefined;
  }

  /** Calls a method on the thread. Rejects with its error, or if the thread ends first. */
  call<Result>(method: string, args: readonly unknown[] = []): Promise<Result> {
    return new Promise((resolve, reject) => {
      if (this.#exitError !== undefined) throw this.#exitError;
      this.#pending.add({ resolve, reject }, (id) =>
        this.#worker.postMessage({ id, method, args } satisfies DatabaseRequest),
      );
      this.#worker.ref();
    });
  }
}
