/** A token bucket. The caller passes the rate each time, because it may change, and takes or adds `tokens` itself. */
export class TokenBucket {
  /** May be negative, so that no cost is too large ever to pass. */
  tokens: number;
  #refilledMs: number;

  /** By default the bucket is full at its first refill. */
  constructor(tokens = 0, nowMs: number = Number.NEGATIVE_INFINITY) {
    this.tokens = tokens;
    this.#refilledMs = nowMs;
  }

  /** Adds the tokens earned until `nowMs`, up to `capacity`, and returns `tokens`. A clock that was set back earns none. */
  refill(nowMs: number, perSecond: number, capacity: number): number {
    const earned = (Math.max(0, nowMs - this.#refilledMs) * perSecond) / 1000;
    this.#refilledMs = Math.max(this.#refilledMs, nowMs);
    this.tokens = Math.min(capacity, this.tokens + earned);
    return this.tokens;
  }
}
