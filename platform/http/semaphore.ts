/** A FIFO counting semaphore. */
export class Semaphore {
  #free: number;
  readonly #waiting = new Set<() => void>();
  /** Kept, because a new iterator would pass all the entries that were deleted before it. */
  #queue: Iterator<() => void, undefined> | undefined;

  constructor(places: number) {
    this.#free = places;
  }

  /** Acquires a permit. Rejects with the abort reason if `signal` aborts while waiting. */
  enter(signal?: AbortSignal): Promise<void> {
    if (this.#free > 0) {
      this.#free--;
      return Promise.resolve();
    }
    return new Promise((resolve, reject) => {
      const goIn = (): void => {
        signal?.removeEventListener("abort", giveUp);
        resolve();
      };
      const giveUp = (): void => {
        this.#waiting.delete(goIn);
        reject(signal?.reason);
      };
      this.#waiting.add(goIn);
      if (signal?.aborted) giveUp();
      else signal?.addEventListener("abort", giveUp, { once: true });
    });
  }

  /** Releases a permit. */
  leave(): void {
    if (this.#waiting.size === 0) {
      this.#queue = undefined;
      this.#free++;
      return;
    }
    this.#queue ??= this.#waiting.values();
    const next = this.#queue.next().value as () => void;
    this.#waiting.delete(next);
    next();
  }
}
