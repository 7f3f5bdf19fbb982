import { countFreeNamedRows } from "../../../actors/thread/census.ts";
import { withoutSpareRows } from "../../../base/coordination/topology/spare-rows.ts";
import { namedRowsOf } from "../../../base/coordination/topology/topology.ts";
import type { NamedThread } from "../thread.ts";
import type { SectorRows } from "./sector-rows.ts";

/**
 * Decides when a small sector may use rows of its `RowReserve` for idle agents. It needs those to keep `maxActive`
 * agents in memory. Beyond that number agents are unloaded anyway, and chains of calls need the whole reserve.
 */
export class ReserveLoans {
  readonly #thread: NamedThread;
  #isMeshFull = false;
  /** The time of the cycle that counted the agents, ms. */
  #countedMs = Number.NaN;

  constructor(thread: NamedThread) {
    this.#thread = thread;
  }

  /** Whether the sector has to unload its idle agents instead of keeping them in rows of its reserve. */
  areRecalled({ reserve }: SectorRows): boolean {
    if (!reserve.canLend && reserve.lent === 0) return false;
    const { nowMs, view } = this.#thread.context;
    if (this.#countedMs !== nowMs) {
      const { named, sectors } = view.topology;
      const active = named - countFreeNamedRows(view);
      this.#isMeshFull = active > sectors * withoutSpareRows(named / sectors);
      this.#countedMs = nowMs;
    }
    return this.#isMeshFull;
  }

  /** Takes rows from the reserve until `needed` are free, unless the sector is busy and may need them for awaited calls. */
  borrow({ sector, free, reserve }: SectorRows, needed: number): void {
    if (free.length >= needed || !reserve.canLend || !this.#isMostlyIdle(sector)) return;
    while (free.length < needed && reserve.canLend) free.push(reserve.lend());
  }

  /** Whether half of the rows have no turn and no call. That includes agents that must stay loaded, such as online devices. */
  #isMostlyIdle(sector: number): boolean {
    const { mailboxes, turnRunner, view } = this.#thread;
    const { from, to } = namedRowsOf(view.topology, sector);
    let idle = 0;
    for (let row = from; row < to; row++)
      if (mailboxes.depth[row] === 0 && !turnRunner.isBusy(row)) idle++;
    return 2 * idle >= to - from;
  }
}
