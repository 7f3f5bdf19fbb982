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
  // Twentieths of the way from the lower neighbour to the upper. With fewer than 19 values this exceeds 20, because the
  // exclusive method extrapolates above the largest value.
  const above = 19 * (count + 1) - 20 * rank;
  return (top[count - rank] * (20 - above) + top[count - rank - 1] * above) / 20;
}

/** 95th percentile of values in any order; reorders them. */
export function p95InPlace(values: Float64Array): number {
  return p95OfTop(values.sort().reverse(), values.length);
}

/** 1-based rank, from the bottom, of the lower of the two neighbours. */
function lowerRank(count: number): number {
  return Math.max(1, Math.min(count - 1, Math.floor((19 * (count + 1)) / 20)));
}

/** Below this many values, sorting is as fast as selecting. */
const MIN_SELECTED = 64;
/** Partitions after which the rest is sorted, which limits the cost of unlucky pivots. */
const MAX_PARTITIONS = 40;

/** The value that sorting would put at `index`. Reorders `values`, which have no NaN, so that none after `index` is smaller. */
export function selectInPlace(values: Float64Array, index: number): number {
  let [low, high] = [0, values.length - 1];
  for (let round = 0; round < MAX_PARTITIONS && high - low >= MIN_SELECTED; round++) {
    const pivot = values[(low + high) >>> 1];
    let [left, right] = [low, high];
    while (left <= right) {
      while (values[left] < pivot) left++;
      while (values[right] > pivot) right--;
      if (left > right) break;
      const swapped = values[left];
      values[left++] = values[right];
      values[right--] = swapped;
    }
    if (index <= right) high = right;
    else if (index >= left) low = left;
    else return pivot;
  }
  values.subarray(low, high + 1).sort();
  return values[index];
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
