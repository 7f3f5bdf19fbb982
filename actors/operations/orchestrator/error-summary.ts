import type { ErrorSummary } from "../../../api/mesh/operation-api.ts";
import { firstAfter } from "../../../coordination/primitives/quantile.ts";

/** The accuracy target: 90% of arrivals should be within this time of T, ms. */
const CLOSE_MS = 50;

/** Distribution of |errors|, ms, and the shares within ± 50 ms and within ± `windowMs`. */
export function summarizeErrors(errors: Float64Array, windowMs: number): ErrorSummary {
  const sorted = errors.map(Math.abs).sort();
  const count = sorted.length;
  const at = (q: number): number =>
    count === 0 ? Number.NaN : sorted[Math.min(count - 1, Math.floor(q * count))];
  return {
    count,
    p50: at(0.5),
    p90: at(0.9),
    p99: at(0.99),
    within50: shareUpTo(sorted, CLOSE_MS),
    withinWindow: shareUpTo(sorted, windowMs),
  };
}

/** The p50, p95 and p99 of `values`, which are sorted in place; NaN if there are none. */
export function quantiles(values: Float64Array): {
  readonly p50: number;
  readonly p95: number;
  readonly p99: number;
} {
  const sorted = values.sort();
  const at = (q: number): number =>
    sorted[Math.min(sorted.length - 1, Math.floor(q * sorted.length))] ?? Number.NaN;
  return { p50: at(0.5), p95: at(0.95), p99: at(0.99) };
}

function shareUpTo(sorted: Float64Array, limit: number): number {
  return firstAfter(sorted, (value) => value > limit) / sorted.length;
}
