import { type MessagePort, type Transferable, Worker } from "node:worker_threads";
import { MeshError } from "../../api/actor/errors.ts";
import { codeUrl, loaderFlags } from "../package-files.ts";
import { PendingRequests } from "../pending-requests.ts";
import { onThreadMessage } from "../thread-messages.ts";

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
  /** The ports in `workerData`. */
  readonly transferList?: Transferable[];
  /** Whether the process may exit while no call is pending. */
  readonly unrefWhenIdle?: boolean;
  /** Makes the error for the end of the thread, and for a failure that has no code. */
  readonly toError: (cause: Error) => MeshError;
  readonly onNotification?: (value: unknown) => void;
}

/** The thread's young generation, MiB. Its garbage is short-lived, and a larger one would only hold more of it. */
const YOUNG_MIB = 4;

/** Calls the methods of a database's thread, through its Worker or through another port that it serves. */
export class DatabaseClient {
  readonly #port: Worker | MessagePort;
  readonly #pending = new PendingRequests();
  #exitError: MeshError | undefined;

  constructor(port: Worker | MessagePort, options: Omit<DatabaseThreadOptions, "workerData">) {
    const { unrefWhenIdle, toError, onNotification } = options;
    this.#port = port;
    onThreadMessage(port, ({ id, value, error, code }: DatabaseReply) => {
      if (id === undefined) return onNotification?.(value);
      const waiter = this.#pending.take(id);
      if (unrefWhenIdle && this.#pending.size === 0) port.unref();
      if (error === undefined) waiter?.resolve(value);
      else
        waiter?.reject(code === undefined ? toError(new Error(error)) : new MeshError(code, error));
    });
    let cause: Error | undefined;
    port.on("error", (error: Error) => {
      cause = error;
    });
    port.on(port instanceof Worker ? "exit" : "close", () => {
      this.#exitError = toError(cause ?? new Error("its thread has exited"));
      this.#pending.rejectAll(this.#exitError);
    });
  }

  get hasExited(): boolean {
    return this.#exitError !== undefined;
  }

  /** Calls a method on the thread. Rejects with its error, or if the thread ends first. */
  call<Result>(
    method: string,
    args: readonly unknown[] = [],
    transfer: Transferable[] = [],
  ): Promise<Result> {
    return new Promise((resolve, reject) => {
      if (this.#exitError !== undefined) throw this.#exitError;
      this.#pending.add({ resolve, reject }, (id) =>
        this.#port.postMessage({ id, method, args } satisfies DatabaseRequest, transfer),
      );
      this.#port.ref();
    });
  }
}

/** A thread that owns a database, so that no other thread waits for a disk or server. */
export class DatabaseThread extends DatabaseClient {
  /** Resolves when the thread has ended. */
  readonly exited: Promise<void>;

  /** `entry` is the path of the thread's source file in the package. */
  constructor(entry: string, { workerData, transferList = [], ...options }: DatabaseThreadOptions) {
    const worker = new Worker(codeUrl(entry), {
      workerData,
      transferList,
      execArgv: loaderFlags(),
      resourceLimits: { maxYoungGenerationSizeMb: YOUNG_MIB },
    });
    super(worker, options);
    this.exited = new Promise((resolve) => worker.on("exit", () => resolve()));
  }
}
