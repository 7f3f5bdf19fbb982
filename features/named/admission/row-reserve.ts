/** Share of a sector's rows in its reserve. */
const RESERVE_SHARE = 1 / 32;
/** A sector with at least this many rows reserves one or more for each tier. */
const MIN_ROWS = 16;
/**
 * Maximum calls that await each other in a row while all active agents are busy. A longer chain of runs continues by
 * suspension; any other can time out.
 */
const MAX_CHAIN = 8;

/** The tier of a call whose answer a caller outside the mesh awaits. */
export const OUTSIDE_TIER = 1;
/** Deeper calls count as this tier. */
export const MAX_TIER: number = OUTSIDE_TIER + MAX_CHAIN;
/** The tier of a run's request to cancel or find its child, which must not wait for the calls that it is about. */
export const REQUEST_TIER: number = MAX_TIER + 1;

/**
 * Free rows of a sector that are kept for agents whose answer is awaited. Without them, calling agents could fill the
 * sector and all wait for agents that get no row.
 *
 * An agent in a reserved row may await another agent in turn. So the rows are divided into tiers. An agent has the tier
 * of its row, or inherits a later one (`call-tiers.ts`), and its calls may take the rows of one tier more. The call of
 * the latest tier therefore waits only for agents that wait for no row, however widely the calls fan out. This is the
 * structured buffer pool of packet networks.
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
    this.#fullSize = Math.max(this.#leastSize, isWidened ? REQUEST_TIER : 0);
    this.#rows = free.splice(0, this.#fullSize);
    this.#size = Math.max(this.#leastSize, this.#rows.length);
  }

  /** The tier up to which its rows are taken; 0 if none is. */
  get tier(): number {
    return this.#tierOf(this.#size - this.#rows.length);
  }

  /** A row for a call of this tier; undefined if the rest is kept for later tiers. */
  take(tier: number): number | undefined {
    const isAllowed = this.#tierOf(this.#size - this.#rows.length + 1) <= tier;
    return isAllowed ? this.#rows.pop() : undefined;
  }

  #tierOf(taken: number): number {
    const tiers = Math.min(REQUEST_TIER, Math.max(this.#size, OUTSIDE_TIER + 1));
    return Math.ceil((taken * tiers) / Math.max(1, this.#size));
  }

  /** Offers a row that has become free. Returns false if the reserve is full. */
  put(row: number): boolean {
    if (this.#rows.length === this.#fullSize) return false;
    this.#rows.push(row);
    this.#size = Math.max(this.#size, this.#rows.length);
    return true;
  }

  /** How many of its rows are lent. */
  get lent(): number {
    return this.#fullSize - this.#size;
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
