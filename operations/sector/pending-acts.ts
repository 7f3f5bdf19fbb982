import type { CellTable } from "../../actors/cell-table.ts";
import { FLAG_ACTS } from "../../coordination/registry.ts";
import type { ThreadContext } from "../../thread/context.ts";
import type { SectorOperation } from "./sector-operation.ts";

/** Minimum time after T in which agents that were READY by the deadline may begin to act, ms. */
const LEEWAY_MS = 100;

/**
 * The pending `act` turns of READY agents. They get a minimum time however short the window is. An agent that cannot
 * begin by then, because its thread hangs or is frozen, never acts and counts as TRANSIT.
 */
export class PendingActs {
  readonly #thread: ThreadContext;
  readonly #cells: CellTable;

  constructor(thread: ThreadContext, cells: CellTable) {
    this.#thread = thread;
    this.#cells = cells;
  }

  /** Whether an agent, on any thread, has an `act`. */
  has(agent: number): boolean {
    const { view } = this.#thread;
    const cell = this.#cells.cellOf(agent);
    if (cell !== undefined) return cell.behavior.act !== undefined;
    return (view.registry.flags[agent] & FLAG_ACTS) !== 0;
  }

  /** Whether the holding agent `bit` may still begin to act. */
  mayBegin(part: SectorOperation, bit: number): boolean {
    return !part.closed && !part.isLeftOut(bit) && this.#thread.nowMs < this.endMs(part);
  }

  /** The latest time to begin acting, ms of the mesh clock. */
  endMs({ arrivalMs, deadlineMs }: SectorOperation): number {
    return Math.max(deadlineMs, arrivalMs + LEEWAY_MS);
  }

  /** Whether any agent has yet to begin acting, and still may. */
  areDue(part: SectorOperation): boolean {
    return part.holding > 0 && this.#thread.nowMs < this.endMs(part) && this.#waiting(part) > 0;
  }

  /** Leaves out agents that have not begun to act; for another thread's part, all that have not acted. */
  giveUp(part: SectorOperation): void {
    if (part.holds) this.#waiting(part, (bit) => part.leaveOut(bit));
  }

  /** Counts the holding agents whose `act` is not running. */
  #waiting(part: SectorOperation, each?: (bit: number) => void): number {
    let count = 0;
    for (let bit = 0; bit < part.agents; bit++) {
      const agent = part.firstAgent + bit;
      if (!part.addresses(bit) || !part.progress.isHolding(bit) || !this.has(agent)) continue;
      if (this.#cells.cellOf(agent)?.slot === part.slot) continue;
      count++;
      each?.(bit);
    }
    return count;
  }
}
