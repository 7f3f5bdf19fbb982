/** Per-caller rate limiting with token buckets, for a bounded number of callers. */

import { setNewest } from "../../base/coordination/primitives/bounded-map.ts";
import { TokenBucket } from "../../base/coordination/primitives/token-bucket.ts";

/** What {@link rateLimiter} allows. */
export interface RateLimiterOptions {
  /** Bucket capacity. */
  readonly burst: number;
  readonly perSecond: number;
  /** Maximum callers tracked. The least recently seen is evicted and later starts with a full bucket. */
  readonly callers: number;
}

/** Takes a caller's token at `nowMs` of any monotonic clock. Returns 0 on success, or else the ms until one is available. */
export type RateLimiter = (caller: string, nowMs: number) => number;

/** Keeps a token bucket for each caller. */
export function rateLimiter({ burst, perSecond, callers }: RateLimiterOptions): RateLimiter {
  const buckets = new Map<string, TokenBucket>();
  return (caller, nowMs) => {
    const bucket = buckets.get(caller) ?? new TokenBucket();
    setNewest(buckets, caller, bucket, callers);
    const tokens = bucket.refill(nowMs, perSecond, burst);
    if (tokens < 1) return Math.ceil(((1 - tokens) * 1_000) / perSecond);
    bucket.tokens--;
    return 0;
  };
}
