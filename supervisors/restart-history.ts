/**
 * Each child's recent restart times. Most children never fail and cost no memory. A child that has failed stores at
 * most `maxRestarts` timestamps.
 */

import type { RestartIntensity } from "../api/mesh/supervision.ts";
import { getOrCreate } from "../coordination/primitives/bounded-map.ts";

/** Restart times by child. A child is identified by any integer, such as its registry index. */
export class RestartHistory {
  readonly #intensity: RestartIntensity;
  /** Each child's last restarts, oldest first, ms. */
  readonly #times = new Map<number, number[]>();

  constructor(intensity: RestartIntensity) {
    this.#intensity = intensity;
  }

  /** Restarts of a child within the window that ends at `nowMs`, 0 to maxRestarts. */
  recent(child: number, nowMs: number): number {
    const { withinMs } = this.#intensity;
    return this.#times.get(child)?.filter((atMs) => nowMs - atMs < withinMs).length ?? 0;
  }

  /** Records a restart, and forgets the oldest one beyond `maxRestarts`. */
  note(child: number, nowMs: number): void {
    const times = getOrCreate(this.#times, child, () => []);
    if (times.push(nowMs) > this.#intensity.maxRestarts) times.shift();
  }

  /** Clears a child's history, because the child is gone or starts over. */
  forget(child: number): void {
    this.#times.delete(child);
  }
}
