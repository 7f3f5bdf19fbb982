/**
 * Each child's recent restart times. Most children never fail and cost no memory. A child that has failed stores at
 * most `maxRestarts` timestamps.
 */
import type { RestartIntensity } from "../api/mesh/supervision.ts";

/** Restart times by child. A child is identified by any integer, such as its registry index. */
export class RestartHistory {
  readonly #intensity: RestartIntensity;
  /** A ring of each child's last restarts: element 0 is the total count, the rest are times in ms. */
  readonly #times: Map<number, Float64Array> = new Map();

  constructor(intensity: RestartIntensity) {
    this.#intensity = intensity;
  }

  /** Number of children with a history. */
  get size(): number {
    return this.#times.size;
  }

  /** Restarts of a child within the window that ends at `nowMs`, 0 to maxRestarts. */
  recent(child: number, nowMs: number): number {
    const times = this.#times.get(child);
    if (!times) return 0;
    const { maxRestarts, withinMs } = this.#intensity;
    const kept = Math.min(times[0], maxRestarts);
    let recent = 0;
    for (let slot = 1; slot <= kept; slot++) if (nowMs - times[slot] < withinMs) recent++;
    return recent;
  }

  /** Records a restart, overwriting the oldest one if the ring is full. */
  note(child: number, nowMs: number): void {
    const { maxRestarts } = this.#intensity;
    if (maxRestarts === 0) return;
    let times = this.#times.get(child);
    if (!times) {
      times = new Float64Array(1 + maxRestarts);
      this.#times.set(child, times);
    }
    times[1 + (times[0] % maxRestarts)] = nowMs;
    times[0]++;
  }

  /** Clears a child's history, because the child is gone or starts over. */
  forget(child: number): void {
    this.#times.delete(child);
  }

  /** Forgets every child that has not been restarted within the window that ends at `nowMs`. */
  prune(nowMs: number): void {
    for (const child of this.#times.keys()) {
      if (this.recent(child, nowMs) === 0) this.#times.delete(child);
    }
  }
}
