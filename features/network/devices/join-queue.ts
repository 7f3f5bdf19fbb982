/** Joins that are checked at once. More would only lengthen the main thread's pauses. */
const MAX_RUNNING = 128;

/** Has joins that wait for their check. */
export interface Joiner {
  /** Starts the next check, which must not reject; undefined if none waits. */
  checkNext(): Promise<void> | undefined;
}

/** Limits the checks of signatures and keys that run at once. Connections take turns, so a gateway delays no other. */
export class JoinQueue {
  readonly #waiting = new Set<Joiner>();
  /** Checks that have begun and not ended. */
  running = 0;
  readonly #onDone = (): void => {
    this.running--;
    this.#fill();
  };

  add(joiner: Joiner): void {
    this.#waiting.add(joiner);
    this.#fill();
  }

  #fill(): void {
    // A set's iterator also visits what is added meanwhile.
    for (const joiner of this.#waiting) {
      if (this.running >= MAX_RUNNING) return;
      this.#waiting.delete(joiner);
      const check = joiner.checkNext();
      if (check === undefined) continue;
      this.running++;
      this.#waiting.add(joiner);
      void check.then(this.#onDone);
    }
  }
}
