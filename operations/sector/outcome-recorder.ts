import type { Hooks } from "../../actors/hooks.ts";
import type { ThreadContext } from "../../actors/thread/context.ts";
import {
  MARK_ACTED,
  MARK_CONFLICT,
  MARK_FAILED,
  MARK_READY,
  markByte,
  type OperationMark,
} from "../../base/coordination/registry/operation-mark.ts";
import { OperationFlag, ROW_ACT_ERROR } from "../../mailbox/operation-frame.ts";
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

  /** Sets the agent's mark in shared memory. It is a hint; no count depends on it. */
  mark(part: SectorOperation, bit: number, mark: OperationMark): void {
    this.#thread.view.registry.mark[part.firstAgent + bit] = markByte(part.operation, mark);
  }

  /** Journals the outcome, if the operation is journaled. */
  journal(part: SectorOperation, bit: number, outcome: number): void {
    if (part.has(OperationFlag.JOURNALED))
      this.#hooks.journal?.outcome(part.root, part.firstAgent + bit, outcome);
  }
}
