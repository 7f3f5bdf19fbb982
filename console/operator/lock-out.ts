/** Exponential backoff after repeated login failures. */

import { setNewest } from "../../base/coordination/primitives/bounded-map.ts";
import { backOffMs } from "../../base/platform/back-off.ts";

/** Failures allowed without delay, since people mistype. */
const FREE = 4;
const FIRST_MS = 1_000;
/** Longest wait, ms. */
export const LONGEST_LOCK_MS: number = 15 * 60_000;
/** A name's failure count resets after this long without a failure, ms. */
const FORGIVEN_MS = 24 * 3_600_000;
/** Maximum names tracked. The one with the oldest last failure is evicted first. */
export const MAX_LOCKED_NAMES = 1_024;

/** Counts failures by name. Time is passed in, as ms of any monotonic clock. */
export class LockOut {
  readonly #records = new Map<string, { failures: number; lastMs: number }>();
  readonly #longestMs: number;

  /** `longestMs` caps the delay. */
  constructor(longestMs: number = LONGEST_LOCK_MS) {
    this.#longestMs = longestMs;
  }

  /** Time until this name may try again, ms; 0 if it may now. */
  waitMs(name: string, nowMs: number): number {
    const record = this.#records.get(name);
    if (record === undefined) return 0;
    return Math.max(0, Math.ceil(record.lastMs + this.#delayOf(record.failures) - nowMs));
  }

  /** Records a failure and returns the delay before the next attempt, ms. */
  failed(name: string, nowMs: number): number {
    const known = this.#records.get(name);
    const isFresh = known === undefined || nowMs - known.lastMs >= FORGIVEN_MS;
    const failures = isFresh ? 1 : known.failures + 1;
    setNewest(this.#records, name, { failures, lastMs: nowMs }, MAX_LOCKED_NAMES);
    return this.#delayOf(failures);
  }

  succeeded(name: string): void {
    this.#records.delete(name);
  }

  /** Number of names tracked. */
  get size(): number {
    return this.#records.size;
  }

  #delayOf(failures: number): number {
    if (failures < FREE + 1) return 0;
    return backOffMs({ firstMs: FIRST_MS, mostMs: this.#longestMs }, failures - FREE);
  }
}
