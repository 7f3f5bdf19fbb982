import type { CellTable } from "../../actors/cell-table.ts";
import type { SectorOperation } from "../../actors/operations/sector/sector-operation.ts";
import { Activation } from "../activation.ts";

/** Agents that are read ahead at once. */
const AGENTS = 32;

/**
 * Brings the agents whose turns of an operation come next into the CPU's cache. An agent's objects are scattered over
 * the heap, and a turn waits for them one after another. A short loop over many agents lets those waits overlap.
 */
export class RowPrefetch {
  /** Keeps V8 from removing the reads. */
  sum = 0;
  readonly #cells: Pick<CellTable, "cellOf">;

  constructor(cells: Pick<CellTable, "cellOf">) {
    this.#cells = cells;
  }

  /** Call in the turn of agent `bit`. Each agent of a part is read at most once. */
  after(part: SectorOperation, bit: number): void {
    if (bit < part.prefetchedBit) return;
    const commits = !part.holds;
    let sum = 0;
    let next = part.nextBit(bit + 1);
    for (let left = AGENTS; left > 0 && next < part.agents; left--) {
      const cell = this.#cells.cellOf(part.firstAgent + next);
      if (cell?.alive === true && cell.extras === undefined && cell.state instanceof Activation)
        sum += cell.state.prefetch(commits);
      next = part.nextBit(next + 1);
    }
    part.prefetchedBit = next;
    this.sum = sum;
  }
}
