import { turnOfEventLoop } from "./scheduler.ts";

/** Lets callers continue in their order, a fixed number in each turn of the event loop, so that I/O is handled in between. */
export class LoopBatches {
  readonly #size: number;
  #lastBatch: Promise<unknown>;
  #callers = 0;

  /** No caller continues before `start` has resolved, and all reject if it does. */
  constructor(size: number, start: Promise<unknown> = Promise.resolve()) {
    this.#size = size;
    this.#lastBatch = start;
  }

  /** Resolves when the caller's batch may continue. */
  join(): Promise<unknown> {
    if (++this.#callers % this.#size === 0) this.#lastBatch = this.#lastBatch.then(turnOfEventLoop);
    return this.#lastBatch;
  }
}
