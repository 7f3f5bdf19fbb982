/**
 * A sorted sample with exponential forgetting. Each new value evicts an old one, and the evicted rank rotates. The
 * share of older values therefore decays exponentially, as in a moving average. The sample is as informative as a
 * sliding window of twice its size, without storing arrival order.
 */
import { decodeShort } from "./short-float.ts";

/** Ranks chosen by the golden ratio are evenly spread for any sample size. */
const GOLDEN = 0.6180339887498949;

/**
 * Inserts `code` into the sorted `column[from … from + size)`, which holds `held` values. `turn` is the number of
 * insertions so far.
 */
export function insertFading(
  column: Int16Array,
  from: number,
  size: number,
  held: number,
  turn: number,
  code: number,
): void {
  let at = from + held;
  if (held === size) {
    const share = turn * GOLDEN;
    at = from + Math.floor((share - Math.floor(share)) * size);
    // Values above move down into the gap until the new one fits.
    for (; at < from + size - 1 && column[at + 1] < code; at++) column[at] = column[at + 1];
  }
  for (; at > from && column[at - 1] > code; at--) column[at] = column[at - 1];
  column[at] = code;
}

/** The `q` quantile of the `held` values, linearly interpolated; `held` ≥ 1. */
export function fadingQuantile(column: Int16Array, from: number, held: number, q: number): number {
  const rank = q * held - 0.5;
  if (rank <= 0) return decodeShort(column[from]);
  const below = Math.floor(rank);
  if (below >= held - 1) return decodeShort(column[from + held - 1]);
  const value = decodeShort(column[from + below]);
  return value + (rank - below) * (decodeShort(column[from + below + 1]) - value);
}
