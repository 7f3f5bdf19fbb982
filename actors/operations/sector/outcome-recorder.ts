import { isOver } from "../../../coordination/registry/agent-state.ts";
import {
  MARK_ACTED,
  MARK_CONFLICT,
  MARK_FAILED,
  MARK_READY,
  markByte,
  type OperationMark,
} from "../../../coordination/registry/operation-mark.ts";
import { OperationFlag, ROW_ACT_ERROR } from "../../../mailbox/operation-frame.ts";
import type { CellTable } from "../../cell-table.ts";
import type { Hooks } from "../../hooks.ts";
import type { ThreadContext } from "../../thread/context.ts";
import type { SectorOperation } from "./sector-operation.ts";

/** Records agents' outcomes in an operation everywhere they are needed: the report, the journal and the registry. */
export class OutcomeRecorder {
  readonly #thread: ThreadContext;
  readonly #hooks: Pick<Hooks, "journal">;

  constructor(thread: ThreadContext, hooks: Pick<Hooks, "journal">) {
    this.#thread = thread;
    this.#hooks = hooks;
  }

  /** Agent `bit` is done, with +1, −1 or (it failed) 0. */
  done(part: SectorOperation, bit: number, trinary: number): void {
    part.progress.note(bit, trinary, this.#thread.counters.cycle);
    part.known?.note(bit, trinary);
    const settled = trinary === 1 ? MARK_READY : trinary === 0 ? MARK_FAILED : MARK_CONFLICT;
    this.mark(part, bit, settled);
  }

  /** Agent `bit`, which was READY, has acted: now, or at the reported `atMs`. NaN means that no report came. */
  acted(part: SectorOperation, bit: number, atMs: number = this.#thread.nowMs): void {
    if (Number.isNaN(atMs)) {
      part.noteUnreported(bit);
      return;
    }
    const { counters } = this.#thread;
    this.journal(part, bit, 1);
    part.progress.noteActed(bit, counters.cycle);
    part.known?.noteActed(bit);
    this.mark(part, bit, MARK_ACTED);
    part.row(bit, ROW_ACT_ERROR, atMs - part.arrivalMs);
    this.#thread.touch();
  }

  /**
   * At T: {@link acted} for all holding agents that run and have no `act`. Call it only for an open part without earlier
   * attempts or reported acts. It is one loop with few calls, because at the first T none of this code is compiled yet, and
   * compiling a dozen functions would take the cores from the agents that do act.
   */
  releaseWithoutAct(part: SectorOperation, cells: CellTable): void {
    const { view, counters, nowMs } = this.#thread;
    const { state, mark } = view.registry;
    const { progress, firstAgent, root, rows, stride } = part;
    const journal = part.has(OperationFlag.JOURNALED) ? this.#hooks.journal : undefined;
    const acted = markByte(part.operation, MARK_ACTED);
    const errorMs = nowMs - part.arrivalMs;
    for (let index = 0; index * 32 < part.agents; index++) {
      let released = 0;
      for (
        let rest = part.mapWord(index) & progress.holdingWord(index);
        rest !== 0;
        rest &= rest - 1
      ) {
        const bit = index * 32 + 31 - Math.clz32(rest & -rest);
        const agent = firstAgent + bit;
        const cell = cells.cellOf(agent);
        if (cell === undefined || cell.behavior.act !== undefined || isOver(state[agent])) continue;
        released |= rest & -rest;
        part.holding--;
        journal?.outcome(root, agent, 1);
        mark[agent] = acted;
        if (rows !== undefined && stride > 1) rows[bit * stride + ROW_ACT_ERROR] = errorMs;
      }
      if (released !== 0) progress.noteActedWord(index, released, counters.cycle);
    }
    this.#thread.touch();
  }

  /** Sets the agent's mark in shared memory. It is for display only; no decision depends on it. */
  mark(part: SectorOperation, bit: number, mark: OperationMark): void {
    this.#thread.view.registry.mark[part.firstAgent + bit] = markByte(part.operation, mark);
  }

  /** Journals the outcome, if the operation is journaled. */
  journal(part: SectorOperation, bit: number, outcome: number): void {
    if (part.has(OperationFlag.JOURNALED))
      this.#hooks.journal?.outcome(part.root, part.firstAgent + bit, outcome);
  }
}
