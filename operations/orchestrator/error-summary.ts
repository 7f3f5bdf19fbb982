import type { ErrorSummary, GatherResult } from "../../api/mesh/operation-api.ts";
import { firstAfter } from "../../coordination/primitives/quantile.ts";

/** The accuracy target: 90% of arrivals should be within this time of T, ms. */
export const CLOSE_MS = 50;

/** Distribution of |errors|, ms, and the shares within ± 50 ms and within ± `windowMs`. */
export function summarizeErrors(errors: Float64Array, windowMs: number): ErrorSummary {
  const sorted = errors.map(Math.abs).sort();
  return {
    count: sorted.length,
    p50: quantileOf(sorted, 0.5),
    p90: quantileOf(sorted, 0.9),
    p99: quantileOf(sorted, 0.99),
    within50: shareUpTo(sorted, CLOSE_MS),
    withinWindow: shareUpTo(sorted, windowMs),
  };
}

/** The p50, p95 and p99 of `values`, which are sorted in place; NaN if there are none. */
export function quantiles(values: Float64Array): GatherResult["latency"] {
  values.sort();
  const [p50, p95, p99] = [0.5, 0.95, 0.99].map((q) => quantileOf(values, q));
  return { p50, p95, p99 };
}

function quantileOf(sorted: Float64Array, q: number): number {
  return sorted[Math.min(sorted.length - 1, Math.floor(q * sorted.length))] ?? Number.NaN;
}

function shareUpTo(sorted: Float64Array, limit: number): number {
  return firstAfter(sorted, (value) => value > limit) / sorted.length;
}
