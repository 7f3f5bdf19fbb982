import { takesCalls } from "../../../actors/sending/call-targets.ts";
import { sectorOfName } from "../../../actors/thread/names.ts";
import { namedRowsOf } from "../../../base/coordination/topology/topology.ts";
import type { Activation } from "../activation.ts";
import { fieldsOf } from "../calls/call-header.ts";
import type { Run } from "../runs/run.ts";
import { openRunOf } from "../runs/waiting/interrupts.ts";
import type { Suspensions } from "../runs/waiting/suspensions.ts";
import type { WorkerParts } from "../worker-parts.ts";
import type { SectorRows } from "./sector-rows.ts";

/** A sector has stalled if awaited calls wait for its rows, and it has given no agent a row for this long, ms. */
const STALL_MS = 250;

/** The dependencies of {@link RowStalls}. */
export interface RowStallParts extends Pick<WorkerParts, "thread" | "directory" | "table"> {
  readonly suspensions: Pick<Suspensions, "isBlocked" | "suspendBlocked">;
  /** Whether a stream, an operation or a device needs the agent to stay in its row. */
  readonly isNeeded: (activation: Activation) => boolean;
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
      if (before.get(rows) !== rows.admitted) continue;
      this.#suspendRunsIn(rows.sector);
    }
  }

  /**
   * Suspends half of the blocked runs, so that the children of the others get the rows. If all were suspended, new runs
   * would take the rows, and stall in the same way.
   */
  #suspendRunsIn(sector: number): void {
    const { thread, table, suspensions } = this.#parts;
    const { runs, usableRows } = this.#survey(sector);
    const blockedBy = (blocks: (agent: string) => boolean): Run[] =>
      runs.filter((run) => suspensions.isBlocked(run, blocks));
    // A parent and its child can never share one row. The parent stays, so that its call times out.
    const mayFit = (agent: string): boolean =>
      usableRows > 1 || sectorOfName(agent, thread.view.topology.sectors) !== sector;
    const parents = blockedBy((agent) => table.rowOf(agent) < 0 && mayFit(agent));
    if (parents.length > 1 && this.#suspendHalf(parents)) return;
    // A single parent would withdraw the very call that needs its row, so runs further up a chain go first.
    if (this.#suspendHalf(blockedBy((agent) => this.#awaitsRow(table.rowOf(agent))))) return;
    this.#suspendHalf(parents);
  }

  /** A sector's open runs, least advanced first, and the number of its rows without an agent that must stay loaded. */
  #survey(sector: number): { runs: Run[]; usableRows: number } {
    const { thread, directory, isNeeded } = this.#parts;
    const { from, to } = namedRowsOf(thread.view.topology, sector);
    const runs: Run[] = [];
    let usableRows = 0;
    for (let row = from; row < to; row++) {
      const activation = directory.at(row);
      const run = activation && openRunOf(activation);
      if (run !== undefined) runs.push(run);
      if (activation === undefined || run !== undefined || !isNeeded(activation)) usableRows++;
    }
    return { runs: runs.sort(leastAdvancedFirst), usableRows };
  }

  /** Suspends the first half of these runs, rounded up. Returns false if it suspends none. */
  #suspendHalf(blocked: readonly Run[]): boolean {
    let suspended = 0;
    for (const run of blocked)
      if (2 * suspended < blocked.length && this.#parts.suspensions.suspendBlocked(run))
        suspended++;
    return suspended > 0;
  }

  /** Whether the agent in `row` awaits a call that has no row yet, directly or through other agents. */
  #awaitsRow(row: number): boolean {
    const { waits, topology } = this.#parts.thread.view;
    return row >= 0 && [...waits.awaitedBy(row)].some((target) => takesCalls(topology, target));
  }
}

/** Orders the runs that begin a chain before those that are children, and younger runs before older ones. */
function leastAdvancedFirst(a: Run, b: Run): number {
  const isChild = ({ transaction }: Run): number =>
    Number(fieldsOf(transaction.header).parentRun !== undefined);
  const startedMs = ({ storage }: Run): number => storage.log?.record.startedMs ?? 0;
  return isChild(a) - isChild(b) || startedMs(b) - startedMs(a);
}
