/** Retry delays. */

/** First and maximum delay of an exponential backoff, ms. */
export interface BackOff {
  readonly firstMs: number;
  readonly mostMs: number;
  /** Growth per attempt. Default 2. */
  readonly factor?: number;
  /** The largest share of a delay that jitter removes. Default 0.5. */
  readonly jitter?: number;
}

/**
 * Delay after failed attempt number `attempt` (from 1), ms. Grows up to `mostMs`. `chance`, in [0, 1), applies the
 * jitter, so that clients that failed together do not retry together.
 */
export function backOffMs(backOff: BackOff, attempt: number, chance = 0): number {
  const { firstMs, mostMs, factor = 2, jitter = 0.5 } = backOff;
  // The power can overflow, and 0 * Infinity is NaN.
  if (firstMs === 0) return 0;
  return Math.min(mostMs, firstMs * factor ** (attempt - 1)) * (1 - jitter * chance);
}

/** A shorter Retry-After is ignored: 0, or a date just past, would cause a busy loop. */
const MIN_ASKED_MS = 100;
/** A longer Retry-After is capped at this. */
const MAX_ASKED_MS = 3_600_000;

/** Converts a Retry-After header (seconds or a date) to ms from `nowMs`. Undefined if absent, invalid or too short. */
export function retryAfterMs(header: string | undefined, nowMs: number): number | undefined {
  if (header === undefined) return undefined;
  const isSeconds = /^\d{1,9}(?:\.\d+)?$/.test(header.trim());
  const askedMs = isSeconds ? Number(header) * 1000 : Date.parse(header) - nowMs;
  return askedMs >= MIN_ASKED_MS ? Math.min(MAX_ASKED_MS, askedMs) : undefined;
}
