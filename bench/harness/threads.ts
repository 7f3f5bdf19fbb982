import { posix } from "node:path";
import { type Transferable, Worker } from "node:worker_threads";
import { codeUrl, loaderFlags, runsFromSource } from "../../base/platform/package-files.ts";

/** URL of a module below `bench/`, named without its extension. */
export function moduleUrl(name: string): URL {
  return codeUrl(posix.join("bench", `${name}.ts`));
}

/** A worker thread of a bench; it ends with the block that holds it. */
export class Thread implements AsyncDisposable {
  readonly #worker: Worker;
  readonly #failed: Promise<never>;
  /** The callers of `answer` that still wait, oldest first. */
  readonly #waiting: ((message: never) => void)[] = [];

  constructor(name: string, data: unknown, transfer: readonly Transferable[] = []) {
    this.#worker = new Worker(moduleUrl(name), {
      workerData: data,
      transferList: [...transfer],
      ...(runsFromSource() ? { execArgv: loaderFlags() } : {}),
    });
    this.#worker.on("message", (message) => this.#waiting.shift()?.(message as never));
    this.#failed = new Promise((_, reject) => {
      this.#worker.once("error", reject);
      this.#worker.once("exit", (code) => reject(new Error(`${name} ended with ${code}`)));
    });
    // Its exit is an error only for a caller that waits for an answer.
    this.#failed.catch(() => {});
  }

  /** Sends the worker a message. */
  post(message: unknown): void {
    this.#worker.postMessage(message);
  }

  /** The worker's next message that no earlier call waits for. Rejects if the worker ends first. */
  answer<T>(): Promise<T> {
    const message = new Promise<T>((resolve) => this.#waiting.push(resolve));
    return Promise.race([message, this.#failed]);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#worker.terminate();
  }
}

/** Milliseconds on the clock that all threads of this process share. */
export function nowMs(): number {
  return performance.timeOrigin + performance.now();
}
