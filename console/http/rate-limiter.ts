/** Per-caller rate limiting with token buckets, for a bounded number of callers. */

/** What {@link RateLimiter} allows. */
export interface RateLimiterOptions {
  /** Bucket capacity. */
  readonly burst: number;
  readonly perSecond: number;
  /** Maximum callers tracked. The least recently seen is evicted and later starts with a full bucket. */
  readonly callers: number;
}

interface Bucket {
  left: number;
  atMs: number;
}

/** Token buckets by caller. Time is passed in, as ms of any monotonic clock. */
export class RateLimiter {
  readonly #options: RateLimiterOptions;
  readonly #buckets = new Map<string, Bucket>();

  constructor(options: RateLimiterOptions) {
    this.#options = options;
  }

  /** Takes a token. Returns 0 on success, or else the ms until one is available. */
  take(caller: string, nowMs: number): number {
    const bucket = this.#bucketOf(caller, nowMs);
    if (bucket.left >= 1) {
      bucket.left--;
      return 0;
    }
    return Math.ceil(((1 - bucket.left) * 1_000) / this.#options.perSecond);
  }

  #bucketOf(caller: string, nowMs: number): Bucket {
    const { burst, perSecond, callers } = this.#options;
    const known = this.#buckets.get(caller);
    const bucket = known ?? { left: burst, atMs: nowMs };
    bucket.left = Math.min(burst, bucket.left + ((nowMs - bucket.atMs) * perSecond) / 1_000);
    bucket.atMs = nowMs;
    // Reinsert at the end, so that the first entry is the least recently used.
    this.#buckets.delete(caller);
    if (known === undefined && this.#buckets.size >= callers) {
      for (const first of this.#buckets.keys()) {
        this.#buckets.delete(first);
        break;
      }
    }
    this.#buckets.set(caller, bucket);
    return bucket;
  }
}
