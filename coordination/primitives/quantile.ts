/**
 * The 95th percentile, as Python's `statistics.quantiles(values, n=20)[18]` computes it (exclusive method). It lies
 * between two adjacent values near the top, so a scan that keeps the few largest needs no sorting.
 */

/** How many of the largest of `count` values the percentile depends on; never more for a smaller count. */
export function p95Needs(count: number): number {
  return count < 2 ? count : count - lowerRank(count) + 1;
}

/**
 * The 95th percentile of `count` values, given their {@link p95Needs} largest in `top`, largest first. A single value
 * is its own percentile, and no values give 0 (Python rejects both cases).
 */
export function p95OfTop(top: Float64Array, count: number): number {
  if (count < 2) return count === 1 ? top[0] : 0;
  const rank = lowerRank(count);
  return between(top[count - rank], top[count - rank - 1], rank, count);
}

/** 95th percentile of values in any order; sorts them. */
export function p95InPlace(values: Float64Array): number {
  const count = values.length;
  if (count < 2) return count === 1 ? values[0] : 0;
  values.sort();
  const rank = lowerRank(count);
  return between(values[rank - 1], values[rank], rank, count);
}

/** 1-based rank, from the bottom, of the lower of the two neighbours. */
function lowerRank(count: number): number {
  return Math.max(1, Math.min(count - 1, Math.floor((19 * (count + 1)) / 20)));
}

function between(lower: number, upper: number, rank: number, count: number): number {
  // Twentieths of the way from lower to upper. With fewer than 19 values this exceeds 20, because the exclusive method
  // extrapolates above the largest value.
  const above = 19 * (count + 1) - 20 * rank;
  return (lower * (20 - above) + upper * above) / 20;
}

/** The index of the first item of a sorted list for which `isAfter` is true; the length if there is none. */
export function firstAfter<T>(sorted: ArrayLike<T>, isAfter: (item: T) => boolean): number {
  let [low, high] = [0, sorted.length];
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (isAfter(sorted[middle])) high = middle;
    else low = middle + 1;
  }
  return low;
}
