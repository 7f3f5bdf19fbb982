/** Retry delays. */

/** First and maximum delay of an exponential backoff, ms. */
export interface BackOff {
  readonly firstMs: number;
  readonly mostMs: number;
}

/**
 * Delay after failed attempt number `attempt` (from 1), ms. Doubles up to `mostMs`. `chance`, in [0, 1), removes up to
 * half as jitter, so that clients that failed together do not retry together.
 */
export function backOffMs({ firstMs, mostMs }: BackOff, attempt: number, chance: number): number {
  const wholeMs = Math.min(mostMs, firstMs * 2 ** Math.min(attempt - 1, 30));
  return wholeMs * (1 - chance / 2);
}

/** A shorter Retry-After is ignored: 0, or a date just past, would cause a busy loop. */
const LEAST_ASKED_MS = 100;
/** A longer Retry-After is capped at this. */
const MOST_ASKED_MS = 3_600_000;

/** Converts a Retry-After header (seconds or a date) to ms from `nowMs`. Undefined if absent, invalid or too short. */
export function retryAfterMs(header: string | undefined, nowMs: number): number | undefined {
  if (header === undefined) return undefined;
  const isSeconds = /^\d{1,9}(?:\.\d+)?$/.test(header.trim());
  const askedMs = isSeconds ? Number(header) * 1000 : Date.parse(header) - nowMs;
  return askedMs >= LEAST_ASKED_MS ? Math.min(MOST_ASKED_MS, askedMs) : undefined;
}
