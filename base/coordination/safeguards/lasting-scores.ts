/** Samples per window: five minutes at one per second. */
const WINDOW_SAMPLES = 300;

/**
 * Each agent's lowest impedance score over the last five to ten minutes. This separates a consistently slow agent,
 * which has no low score in any sample, from one that was slow briefly.
 */
export class LastingScores {
  readonly #windowSamples: number;
  readonly #now: Float32Array;
  /** The previous window's minimums; 0 until one window has passed. */
  readonly #before: Float32Array;
  #samples = 0;

  constructor(agents: number, windowSamples: number = WINDOW_SAMPLES) {
    this.#windowSamples = windowSamples;
    this.#now = new Float32Array(agents).fill(Infinity);
    this.#before = new Float32Array(agents);
  }

  /** Samples the current scores, indexed by agent. Call at regular intervals. */
  sample(scores: Float32Array): void {
    if (this.#samples === this.#windowSamples) {
      this.#before.set(this.#now);
      this.#now.fill(Infinity);
      this.#samples = 0;
    }
    this.#samples++;
    const lowest = this.#now;
    for (let agent = 0; agent < lowest.length; agent++)
      if (scores[agent] < lowest[agent]) lowest[agent] = scores[agent];
  }

  /** Discards the scores of an agent that has left. */
  forget(agent: number): void {
    this.#now[agent] = this.#before[agent] = 0;
  }

  /** An agent's lowest score; 0 if it has been tracked for less than five minutes or is not a topology agent. */
  of(agent: number): number {
    return Math.min(this.#before[agent] ?? 0, this.#now[agent] ?? 0);
  }
}
