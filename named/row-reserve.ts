/** Share of a sector's rows in its reserve. */
const RESERVE_SHARE = 1 / 32;
/** A sector with at least `MIN_ROWS` rows reserves at least this many, which is enough for chains of two calls. */
const MIN_RESERVE = 3;
const MIN_ROWS = 16;
/** Each tier leaves this share of what the tier before it leaves. */
const LEFT_SHARE = 0.7;

/** The tier of a call whose answer a caller outside the mesh awaits. */
export const OUTSIDE_TIER = 1;
/** Deeper calls count as this tier, which may empty the largest reserve. */
export const MAX_TIER = 16;

/**
 * Free rows of a sector that are kept for agents whose answer is awaited. Without them, calling agents could fill the
 * sector and all wait for agents that get no row.
 *
 * An agent in a reserved row may await another agent in turn. So calls have tiers: an agent that has taken a reserved
 * row at one tier makes its calls at the next, and each tier leaves some rows for the tiers after it.
 */
export class RowReserve {
  readonly #rows: number[];
  readonly #fullSize: number;
  /** The part of the full size that is never lent. */
  readonly #leastSize: number;
  /** The full size, less the rows that are lent. */
  #size: number;

  /** Takes its rows out of `free`. `sectorRows` counts all rows of the sector. */
  constructor(free: number[], sectorRows: number, isOnlySector: boolean) {
    // A mesh with one sector has no rows beyond `maxActive`, so round down: a small sector then has no reserve.
    this.#leastSize = (isOnlySector ? Math.floor : Math.ceil)(sectorRows * RESERVE_SHARE);
    const isWidened = !isOnlySector && sectorRows >= MIN_ROWS;
    this.#fullSize = Math.max(this.#leastSize, isWidened ? MIN_RESERVE : 0);
    this.#rows = free.splice(0, this.#fullSize);
    this.#size = Math.max(this.#leastSize, this.#rows.length);
  }

  /** A row for a call of this tier; undefined if the rest is kept for later tiers. */
  take(tier: number): number | undefined {
    let left = Math.ceil(this.#size / 2);
    for (let each = OUTSIDE_TIER; each < tier; each++) left = Math.floor(left * LEFT_SHARE);
    return this.#rows.length > left ? this.#rows.pop() : undefined;
  }

  /** Offers a row that has become free. Returns false if the reserve is full. */
  put(row: number): boolean {
    if (this.#rows.length === this.#fullSize) return false;
    this.#rows.push(row);
    this.#size = Math.max(this.#size, this.#rows.length);
    return true;
  }

  /** Whether {@link lend} may be called. */
  get canLend(): boolean {
    return this.#size > this.#leastSize && this.#rows.length === this.#size;
  }

  /**
   * Gives up a row until another becomes free. A small sector needs that to hold its share of `maxActive` agents, some
   * of whose rows are in its reserve.
   */
  lend(): number {
    this.#size--;
    return this.#rows.pop() as number;
  }
}
