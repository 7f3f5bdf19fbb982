/** Collects single requests into batches, of which one runs at a time. */
export class Batcher<Request, Result> {
  readonly #run: (requests: readonly Request[]) => Promise<readonly Result[]>;
  readonly #waiting: Waiter<Request, Result>[] = [];
  #isRunning = false;

  /** `run` resolves to the results in the order of the requests. If it rejects, so does each request of the batch. */
  constructor(run: (requests: readonly Request[]) => Promise<readonly Result[]>) {
    this.#run = run;
  }

  add(request: Request): Promise<Result> {
    return new Promise((resolve, reject) => {
      this.#waiting.push({ request, resolve, reject });
      if (this.#isRunning) return;
      this.#isRunning = true;
      setImmediate(() => void this.#drain());
    });
  }

  async #drain(): Promise<void> {
    while (this.#waiting.length > 0) {
      const batch = this.#waiting.splice(0, MAX_BATCH);
      try {
        const results = await this.#run(batch.map(({ request }) => request));
        for (const [i, { resolve }] of batch.entries()) resolve(results[i]);
      } catch (error) {
        for (const { reject } of batch) reject(error);
      }
    }
    this.#isRunning = false;
  }
}

const MAX_BATCH = 1024;

interface Waiter<Request, Result> {
  readonly request: Request;
  resolve(result: Result): void;
  reject(error: unknown): void;
}
