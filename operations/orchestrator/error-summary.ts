import type { ErrorSummary, GatherResult } from "../../base/api/mesh/operation-api.ts";
import { selectInPlace } from "../../base/coordination/primitives/quantile.ts";

/** The accuracy target: 90% of arrivals should be within this time of T, ms. */
export const CLOSE_MS = 50;

/** Distribution of |errors|, ms, and the shares within ± 50 ms and within ± `windowMs`. */
export function summarizeErrors(errors: Float64Array, windowMs: number): ErrorSummary {
  return {
    count: errors.length,
    ...errorQuantiles(errors),
    within50: shareUpTo(errors, CLOSE_MS),
    withinWindow: shareUpTo(errors, windowMs),
  };
}

/** Quantiles of |errors|, ms; NaN if there are none. Every timed operation ends with this, so it selects instead of sorting. */
export function errorQuantiles(errors: Float64Array): Pick<ErrorSummary, "p50" | "p90" | "p99"> {
  const sizes = new Float64Array(errors.length);
  for (let at = 0; at < errors.length; at++) sizes[at] = Math.abs(errors[at]);
  let from = 0;
  const [p50, p90, p99] = [0.5, 0.9, 0.99].map((q) => {
    const index = indexOf(sizes, q);
    if (index < 0) return Number.NaN;
    const value = selectInPlace(sizes.subarray(from), index - from);
    from = index;
    return value;
  });
  return { p50, p90, p99 };
}

/** The p50, p95 and p99 of `values`, which are sorted in place; NaN if there are none. */
export function quantiles(values: Float64Array): GatherResult["latency"] {
  values.sort();
  const [p50, p95, p99] = [0.5, 0.95, 0.99].map((q) => values[indexOf(values, q)] ?? Number.NaN);
  return { p50, p95, p99 };
}

/** The index of a quantile, once the values are sorted; −1 if there are none. */
function indexOf({ length }: Float64Array, q: number): number {
  return Math.min(length - 1, Math.floor(q * length));
}

function shareUpTo(errors: Float64Array, limit: number): number {
  let count = 0;
  for (let at = 0; at < errors.length; at++) if (Math.abs(errors[at]) <= limit) count++;
  return count / errors.length;
}
