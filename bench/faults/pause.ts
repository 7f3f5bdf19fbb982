const SPINS = 2_000;
/** The shortest sleep that Atomics.wait achieves. */
const SLEEP_MS = 0.05;

/**
 * Waits for the other thread: spins for a while, then sleeps briefly, so that both progress even on one core. All
 * polling contestants use it.
 */
export class Pause {
  readonly #cell = new Int32Array(new SharedArrayBuffer(4));
  #spins = 0;

  /** Call after finding nothing. */
  wait(): void {
    if (++this.#spins < SPINS) return;
    this.#spins = 0;
    Atomics.wait(this.#cell, 0, 0, SLEEP_MS);
  }

  /** Call after finding something. */
  reset(): void {
    this.#spins = 0;
  }
}
