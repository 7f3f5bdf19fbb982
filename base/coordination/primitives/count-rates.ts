/** Shortest interval that gives a meaningful rate, ms. */
export const SHORTEST_RATE_MS = 200;
/** Longest interval that still gives a current rate, ms. */
const LONGEST_RATE_MS = 10_000;

/**
 * Rates of counters, computed on demand between two reads, with no work in between. A read soon after another returns
 * the same rates, so several readers can share it. Reads no clock.
 */
export class CountRates {
  readonly #counts: Uint32Array;
  readonly #perS: Float64Array;
  #sampledMs = Number.NEGATIVE_INFINITY;

  constructor(counts: number) {
    this.#counts = new Uint32Array(counts);
    this.#perS = new Float64Array(counts).fill(Number.NaN);
  }

  /** Each counter's increase per second; counters may wrap at 2³². NaN if the last read was over ten seconds ago. */
  sample(counts: Uint32Array, nowMs: number): Readonly<Float64Array> {
    const sinceMs = nowMs - this.#sampledMs;
    if (sinceMs < SHORTEST_RATE_MS) return this.#perS;
    for (let i = 0; i < counts.length; i++) {
      // A sum falls when one of its agents leaves.
      const grown = Math.max(0, (counts[i] - this.#counts[i]) | 0);
      this.#perS[i] = sinceMs > LONGEST_RATE_MS ? Number.NaN : (grown * 1_000) / sinceMs;
    }
    this.#counts.set(counts);
    this.#sampledMs = nowMs;
    return this.#perS;
  }
}
