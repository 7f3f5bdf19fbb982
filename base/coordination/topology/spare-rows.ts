/** Names fall to sectors unevenly, so a sector has more rows than its share of `maxActive`. */

/** Spare rows of a sector, in standard deviations of the number of names that fall to it. */
const SPARE_DEVIATIONS = 5;

/** The rows that each of several sectors needs, if they have `mean` active agents on average. */
export function withSpareRows(mean: number): number {
  return Math.ceil(mean + SPARE_DEVIATIONS * Math.sqrt(mean));
}

/** The inverse of {@link withSpareRows}: the highest mean for which this many rows suffice. */
export function withoutSpareRows(rows: number): number {
  return ((Math.sqrt(SPARE_DEVIATIONS ** 2 + 4 * rows) - SPARE_DEVIATIONS) / 2) ** 2;
}
