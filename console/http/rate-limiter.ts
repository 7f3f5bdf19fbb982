/** Per-caller rate limiting with token buckets, for a bounded number of callers. */

import { setNewest } from "../../coordination/primitives/bounded-map.ts";
import { TokenBucket } from "../../coordination/primitives/token-bucket.ts";

/** What {@link RateLimiter} allows. */
export interface RateLimiterOptions {
  /** Bucket capacity. */
  readonly burst: number;
  readonly perSecond: number;
  /** Maximum callers tracked. The least recently seen is evicted and later starts with a full bucket. */
  readonly callers: number;
}

/** Token buckets by caller. Time is passed in, as ms of any monotonic clock. */
export class RateLimiter {
  readonly #options: RateLimiterOptions;
  readonly #buckets = new Map<string, TokenBucket>();

  constructor(options: RateLimiterOptions) {
    this.#options = options;
  }

  /** Takes a token. Returns 0 on success, or else the ms until one is available. */
  take(caller: string, nowMs: number): number {
    const { burst, perSecond, callers } = this.#options;
    const bucket = this.#buckets.get(caller) ?? new TokenBucket();
    setNewest(this.#buckets, caller, bucket, callers);
    const tokens = bucket.refill(nowMs, perSecond, burst);
    if (tokens < 1) return Math.ceil(((1 - tokens) * 1_000) / perSecond);
    bucket.tokens--;
    return 0;
  }
}
