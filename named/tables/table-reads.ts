/**
 * The reads of the store that the code of one action, or of one step, awaits. A row may be in memory in one attempt and
 * in the store in the next. So that a replay takes the same path, reads end in order, and before the code's next outcome.
 */
export class TableReads {
  /** Called when the last open read has ended, before the code has reacted to it. */
  onIdle: (() => void) | undefined = undefined;
  #open = 0;
  #latest: Promise<unknown> | undefined = undefined;

  get isOpen(): boolean {
    return this.#open > 0;
  }

  /** Settles as `read` does, but after the earlier reads. */
  add<T>(read: Promise<T>): Promise<T> {
    this.#open++;
    const ordered = Promise.allSettled([this.#latest, read]).then(() => {
      if (--this.#open === 0) {
        this.#latest = undefined;
        this.onIdle?.();
      }
      return read;
    });
    this.#latest = ordered;
    return ordered;
  }
}

/** An action's transaction, or an attempt of a step. */
export interface TableReader {
  readonly tableReads?: TableReads | undefined;
}
