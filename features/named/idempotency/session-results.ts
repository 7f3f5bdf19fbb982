/** The calls whose results are in one row of an agent's table of tickets. */
export interface ResultRow {
  readonly row: number;
  readonly numbers: number[];
  /** The highest of `numbers`. */
  last: number;
}

/**
 * Where one agent has stored the results of one client's calls. Every agent that a client calls has one of these, most
 * with a single result, so it is kept small.
 */
export class SessionResults {
  readonly id: string;
  /** Oldest first. */
  entries: ResultRow[] = [];
  /** How many results the rows have. */
  count = 0;
  /** The packed results of the newest row; empty if no more results can be added to that row. */
  packed = "";
  settled = 0;
  /** When the newest result was stored, ms since the epoch. */
  usedMs = 0;
  #highest = -1;
  /** The row of each call number. Built only when a call is resent or arrives out of order. */
  #rows: Map<number, number> | undefined;

  constructor(id: string) {
    this.id = id;
  }

  /** Add the results of one row consecutively. */
  add(row: number, number: number): void {
    const newest = this.entries.at(-1);
    if (newest?.row === row) {
      newest.numbers.push(number);
      newest.last = Math.max(newest.last, number);
    } else {
      const entry = { row, numbers: [number], last: number };
      // A first `push` would reserve room for 17 entries.
      if (newest === undefined) this.entries = [entry];
      else this.entries.push(entry);
    }
    this.count++;
    this.#highest = Math.max(this.#highest, number);
    this.#rows?.set(number, row);
  }

  /** The row that has the result of this call, if any has. */
  rowOf(number: number): number | undefined {
    if (number > this.#highest) return undefined;
    this.#rows ??= new Map(
      this.entries.flatMap(({ row, numbers }) => numbers.map((each) => [each, row] as const)),
    );
    return this.#rows.get(number);
  }

  /** Forgets the results of the oldest row. */
  dropOldest(): void {
    const numbers = this.entries.shift()?.numbers ?? [];
    this.count -= numbers.length;
    for (const number of numbers) this.#rows?.delete(number);
  }
}
