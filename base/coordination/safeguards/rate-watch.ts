/**
 * Detects a message flood (the `denial_of_service` threat): more than ten times the usual rate, and more than there is
 * capacity for. A mesh that wakes up may send a thousand times its usual rate. If all of it fits, there is no alert and
 * the new rate is learned over a few minutes. This module only raises alerts, from monotonic counters. Messages are
 * rejected by the senders (`flood-gate.ts`) and the mailboxes.
 */

/** Multiple of the usual rate that counts as a flood. */
const FACTOR = 10;
/** Floor of the usual rate, in messages per second. */
const MIN_USUAL = 200;
/** A flood ends when the rate has been below half of its limit for this long, ms. */
const OVER_MS = 10_000;
/** Weight of one second in the usual rate, which adapts within about five minutes. */
const LEARNED_PER_S = 1 / 300;

/** The state of a flood at one check. */
export interface RateAlert {
  readonly state: "begins" | "goes-on" | "ends";
  /** The current and the usual rate, in messages per second. */
  readonly rate: number;
  readonly usual: number;
}

/** Tracks one counter. Reads no clock. */
export class RateWatch {
  #count = 0;
  #refused = 0;
  #lastRate = 0;
  #atMs = Number.NaN;
  #baseline = MIN_USUAL;
  /** During a flood, when the rate was last high, ms; otherwise NaN. */
  #quietSinceMs = Number.NaN;

  /** The usual rate, in messages per second. */
  get usual(): number {
    return this.#baseline;
  }

  /**
   * Reads the current counters: all messages, and those that found no capacity. Returns undefined unless there is a
   * flood.
   */
  check(count: number, refused: number, nowMs: number): RateAlert | undefined {
    // Called about once a second, first after the mesh has run for one second with counters starting at 0.
    const seconds = Number.isNaN(this.#atMs) ? 1 : (nowMs - this.#atMs) / 1000;
    if (seconds <= 0) return undefined;
    const hasNewRefusals = refused > this.#refused;
    // A counter that fell belongs to a restarted mesh.
    const rate = Math.max(0, count - this.#count) / seconds;
    this.#count = count;
    this.#refused = refused;
    this.#atMs = nowMs;
    const limit = FACTOR * this.#baseline;
    // A rejection may be counted one check later than its send.
    const peak = Math.max(rate, this.#lastRate);
    this.#lastRate = rate;
    const alert = { rate: peak, usual: this.#baseline };
    if (!Number.isNaN(this.#quietSinceMs)) {
      if (rate > limit / 2) this.#quietSinceMs = nowMs;
      else if (nowMs - this.#quietSinceMs >= OVER_MS) {
        this.#quietSinceMs = Number.NaN;
        return { state: "ends", ...alert };
      }
      return { state: "goes-on", ...alert };
    }
    if (peak > limit && hasNewRefusals) {
      this.#quietSinceMs = nowMs;
      return { state: "begins", ...alert };
    }
    const learned = 1 - (1 - LEARNED_PER_S) ** Math.min(seconds, 3600);
    this.#baseline = Math.max(MIN_USUAL, this.#baseline + (rate - this.#baseline) * learned);
    return undefined;
  }
}
