/**
 * A rate-limit pause shared by all threads: when one call is rate-limited, the others wait too. Two words of shared
 * memory hold the end time and the number of consecutive pauses.
 */

/** Bytes of shared memory for a pause. */
export const PAUSE_BYTES = 16;

const UNTIL = 0;
const STRIKES = 1;

/** One thread's view of the pause. Times are in ms of the mesh clock, which all threads share. */
export class SharedBackoff {
  readonly #words: BigInt64Array;

  constructor(memory: SharedArrayBuffer, offset: number) {
    this.#words = new BigInt64Array(memory, offset, 2);
  }

  /** End time of the current or last pause; 0 before the first. */
  get untilMs(): number {
    return Number(Atomics.load(this.#words, UNTIL));
  }

  /** How long to wait from `nowMs` on, ms; 0 when there is no pause. */
  waitMs(nowMs: number): number {
    return Math.max(0, this.untilMs - nowMs);
  }

  /** Pauses all threads until at least `untilMs`. Never shortens a pause. */
  begin(untilMs: number): void {
    const until = BigInt(Math.ceil(untilMs));
    for (;;) {
      const known = Atomics.load(this.#words, UNTIL);
      if (known >= until) return;
      if (Atomics.compareExchange(this.#words, UNTIL, known, until) === known) return;
    }
  }

  /** Records a rate-limited call and returns the number of consecutive pauses. Calls during a pause add none. */
  strike(nowMs: number): number {
    if (this.waitMs(nowMs) > 0) return Math.max(1, Number(Atomics.load(this.#words, STRIKES)));
    return Number(Atomics.add(this.#words, STRIKES, 1n)) + 1;
  }

  /** Resets the count after a successful call. */
  clear(): void {
    if (Atomics.load(this.#words, STRIKES) !== 0n) Atomics.store(this.#words, STRIKES, 0n);
  }
}
