import { namedRowsOf } from "../../coordination/topology/topology.ts";
import type { SectorRows } from "../sector-rows.ts";
import type { WorkerParts } from "../worker-parts.ts";
import { openRunOf } from "./interrupts.ts";
import type { Suspensions } from "./suspensions.ts";

/** A sector has stalled if awaited calls wait for its rows, and it has given no agent a row for this long, ms. */
const STALL_MS = 250;

/** The dependencies of {@link RowStalls}. */
export interface RowStallParts extends Pick<WorkerParts, "thread" | "directory"> {
  readonly suspensions: Pick<Suspensions, "suspendIfBlocked">;
}

/**
 * Frees the rows of a stalled sector, whose agents may all await agents that have no row. Its `RowReserve` prevents that
 * only for short chains of calls, and not after a crash. Runs can give up their rows, because a replay joins their
 * calls again.
 */
export class RowStalls {
  readonly #parts: RowStallParts;
  /** The sectors in which awaited calls waited at the last check, with their `admitted` then. */
  #admitted = new Map<SectorRows, number>();
  #isWatching = false;

  constructor(parts: RowStallParts) {
    this.#parts = parts;
  }

  /** Checks for stalls from now on, until no call waits for a row. */
  watch(): void {
    if (this.#isWatching) return;
    this.#isWatching = true;
    this.#parts.thread.later(STALL_MS, () => this.#check());
  }

  #check(): void {
    const before = this.#admitted;
    this.#admitted = new Map();
    this.#isWatching = false;
    for (const rows of this.#parts.directory.sectors) {
      if (rows.waiting.size > 0) this.watch();
      if (!rows.isAwaited) continue;
      this.#admitted.set(rows, rows.admitted);
      if (before.get(rows) === rows.admitted) this.#suspendRunsIn(rows.sector);
    }
  }

  #suspendRunsIn(sector: number): void {
    const { thread, directory, suspensions } = this.#parts;
    const { from, to } = namedRowsOf(thread.view.topology, sector);
    for (let row = from; row < to; row++) {
      const activation = directory.at(row);
      const run = activation && openRunOf(activation);
      if (run !== undefined) suspensions.suspendIfBlocked(run);
    }
  }
}
