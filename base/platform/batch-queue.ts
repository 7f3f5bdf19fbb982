import type { Waiter } from "./pending-requests.ts";

/** How a {@link BatchQueue} forms its batches. */
export interface BatchOptions<Item> {
  /** The most weight in a batch. A heavier item goes alone. */
  readonly maxWeight: number;
  /** Default 1. */
  readonly weigh?: (item: Item) => number;
  /** Delays the first batch, so that more items join it. Default: a microtask. */
  readonly defer?: (begin: () => void) => unknown;
}

/** Passes items on in order, in batches of which one runs at a time. Its owner limits its length. */
export class BatchQueue<Item> {
  /** The weight of the items that wait or run. */
  weight = 0;
  readonly #run: (batch: Item[]) => Promise<unknown>;
  readonly #options: BatchOptions<Item>;
  readonly #batches: { readonly items: Item[]; weight: number }[] = [];
  #isRunning = false;

  /** A batch whose `run` rejects is dropped. */
  constructor(run: (batch: Item[]) => Promise<unknown>, options: BatchOptions<Item>) {
    this.#run = run;
    this.#options = options;
  }

  push(item: Item): void {
    const { maxWeight, weigh, defer = queueMicrotask } = this.#options;
    const weight = weigh?.(item) ?? 1;
    let batch = this.#batches.at(-1);
    if (batch === undefined || batch.weight + weight > maxWeight) {
      batch = { items: [], weight: 0 };
      this.#batches.push(batch);
    }
    batch.items.push(item);
    batch.weight += weight;
    this.weight += weight;
    if (this.#isRunning) return;
    this.#isRunning = true;
    defer(() => void this.#drain());
  }

  /** Drops the items that wait. */
  clear(): void {
    for (const { weight } of this.#batches.splice(0)) this.weight -= weight;
  }

  async #drain(): Promise<void> {
    for (let batch = this.#batches.shift(); batch !== undefined; batch = this.#batches.shift()) {
      await this.#run(batch.items).catch(() => {});
      this.weight -= batch.weight;
    }
    this.#isRunning = false;
  }
}

/** A request that waits for its batch. */
export type BatchedRequest<Request, Result> = Waiter<Result> & { readonly request: Request };

/** Settles requests with the results that `run` gives in their order. If it fails, each of them rejects. */
export async function answerBatch<Request, Result>(
  batch: readonly BatchedRequest<Request, Result>[],
  run: (requests: Request[]) => Promise<readonly Result[]>,
): Promise<void> {
  try {
    const results = await run(batch.map(({ request }) => request));
    for (const [i, { resolve }] of batch.entries()) resolve(results[i]);
  } catch (error) {
    for (const { reject } of batch) reject(error);
  }
}

/** Turns `run`, which answers many requests as in {@link answerBatch}, into a function for one request. */
export function batched<Request, Result>(
  run: (requests: readonly Request[]) => Promise<readonly Result[]>,
): (request: Request) => Promise<Result> {
  const options = { maxWeight: 1024, defer: setImmediate };
  const queue = new BatchQueue<BatchedRequest<Request, Result>>(
    (batch) => answerBatch(batch, run),
    options,
  );
  return (request) => new Promise((resolve, reject) => queue.push({ request, resolve, reject }));
}
