/**
 * Detects CASCADE_FAILURE: the failure count at least doubled in each of three consecutive windows, and the last count
 * is too high for chance. A thousand agents that fail once at the same time are not a cascade.
 */

/** Length of a window, ms. */
export const GROWTH_WINDOW_MS = 5_000;
/** Windows that must each double the one before. */
const DOUBLINGS = 3;
/** Fewest failures in the last window for a cascade. */
const MIN_FAILURES = 24;

/** Counts failures in windows; reads no clock. */
export class FailureGrowth {
  /** The open window first, then those before it. */
  readonly #counts = new Array<number>(DOUBLINGS + 1).fill(0);
  #windowMs = Number.NEGATIVE_INFINITY;
  #reported = false;

  /** Records a failure. Returns true when failures start to spread, once per episode. */
  fail(nowMs: number): boolean {
    this.#slide(nowMs);
    this.#counts[0]++;
    if (this.#reported || !this.#spreads()) return false;
    this.#reported = true;
    return true;
  }

  /** The failure count of each window, the current one last. */
  get counts(): readonly number[] {
    return this.#counts.toReversed();
  }

  #spreads(): boolean {
    const [latest, ...earlier] = this.#counts;
    const isDoubled = (count: number, i: number): boolean =>
      count > 0 && this.#counts[i] >= 2 * count;
    return latest >= MIN_FAILURES && earlier.every(isDoubled);
  }

  #slide(nowMs: number): void {
    const windowMs = Math.floor(nowMs / GROWTH_WINDOW_MS) * GROWTH_WINDOW_MS;
    const passed = (windowMs - this.#windowMs) / GROWTH_WINDOW_MS;
    if (passed === 0) return;
    const counts = this.#counts;
    for (let i = Math.min(passed, counts.length); i > 0; i--) {
      counts.pop();
      counts.unshift(0);
    }
    this.#windowMs = windowMs;
    // The episode ends when failures fall below half the minimum; a new rise is then reported again.
    if (counts[1] < MIN_FAILURES / 2) this.#reported = false;
  }
}
