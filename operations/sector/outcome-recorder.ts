import {
  MARK_ACTED,
  MARK_CONFLICT,
  MARK_FAILED,
  MARK_READY,
  markByte,
  type OperationMark,
} from "../../coordination/operation-mark.ts";
import { OperationFlag, ROW_ACT_ERROR } from "../../mailbox/operation-frame.ts";
import type { Dispatcher } from "../../runtime/dispatch/dispatcher.ts";
import type { SectorOperation } from "./sector-operation.ts";

/** Records agents' outcomes in an operation everywhere they are needed: the report, the journal and the registry. */
export class OutcomeRecorder {
  readonly #dispatcher: Dispatcher;

  constructor(dispatcher: Dispatcher) {
    this.#dispatcher = dispatcher;
  }

  /** Agent `bit` is done, with +1, −1 or (it failed) 0. */
  done(part: SectorOperation, bit: number, trinary: number): void {
    part.progress.note(bit, trinary, this.#dispatcher.ledger.cycle);
    part.known?.note(bit, trinary);
    const settled = trinary === 1 ? MARK_READY : trinary === 0 ? MARK_FAILED : MARK_CONFLICT;
    this.mark(part, bit, settled);
  }

  /** Agent `bit`, which was READY, has acted. */
  acted(part: SectorOperation, bit: number): void {
    const { ledger, nowMs } = this.#dispatcher;
    this.journal(part, bit, 1);
    part.progress.noteActed(bit, ledger.cycle);
    part.known?.noteActed(bit);
    this.mark(part, bit, MARK_ACTED);
    part.row(bit, ROW_ACT_ERROR, nowMs - part.arrivalMs);
    this.#dispatcher.touch();
  }

  /** Sets the agent's mark in shared memory. It is for display only; no decision depends on it. */
  mark(part: SectorOperation, bit: number, mark: OperationMark): void {
    this.#dispatcher.view.registry.mark[part.firstAgent + bit] = markByte(part.operation, mark);
  }

  /** Journals the outcome, if the operation is journaled. */
  journal(part: SectorOperation, bit: number, outcome: number): void {
    if (part.has(OperationFlag.JOURNALED))
      this.#dispatcher.journal?.outcome(part.root, part.firstAgent + bit, outcome);
  }
}
