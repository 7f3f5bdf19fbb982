/**
 * An aborted or expired call that waits in a mailbox is normally dropped. That would hide the effects of an earlier
 * attempt, so a call that has had one gets its turn, in which the action can finish or undo them.
 */
import { deadlineOf } from "../../../../actors/cell/current-message.ts";
import { abortTurn, RECALLED } from "../../../../actors/messaging/aborts.ts";
import { MeshError } from "../../../../base/api/actor/errors.ts";
import { actionOf } from "../../../../base/api/named/call.ts";
import { FrameFlag, FrameKind, frameFlags, frameKind } from "../../../../mailbox/frame.ts";
import { SLOT_AUX } from "../../../../mailbox/layout.ts";
import type { Activation } from "../../activation.ts";
import { storedArgumentsOf } from "../../arguments/worker-arguments.ts";
import { fieldsOf, headerOf, withoutHeader } from "../../calls/call-header.ts";
import type { ActionFunction } from "../../catalog.ts";
import type { NamedThread } from "../../thread.ts";
import type { Transaction } from "../../transaction.ts";
import type { Run } from "../run.ts";
import { hasUnloadedRuns, keyOf, originOfCall } from "../stored/kept-runs.ts";
import { type Interrupts, openRunOf } from "./interrupts.ts";
import { readCall, type WaitingCall } from "./waiting-calls.ts";

/** Decides what becomes of the aborted calls of one worker's agents. */
export class AbortedAsks {
  readonly #thread: NamedThread;
  readonly #interrupts: Interrupts;

  constructor(thread: NamedThread, interrupts: Interrupts) {
    this.#thread = thread;
    this.#interrupts = interrupts;
  }

  /**
   * Called when the caller has aborted the waiting call in `slot`. Returns whether the call must get its turn. If it is
   * a copy of the open run's own call, as a client sends after a restart, the run is cancelled, unless the call `isWithdrawn`.
   */
  keeps(activation: Activation, slot: number, isWithdrawn: boolean): boolean {
    if (this.#interrupts.hasHit(activation, slot)) return true;
    const call = readCall(this.#thread, slot);
    // A parent run cancels its child with a request.
    if (call === undefined || fieldsOf(headerOf(call.message)).parentRun !== undefined)
      return false;
    const during = activation.awaiting as Transaction | undefined;
    if (during?.isOver === false && call.origin === originOfCall(during, during.action)) {
      if (isWithdrawn) return true;
      openRunOf(activation)?.cancellation.cancel();
    }
    return this.#mayHaveHistory(activation, slot, call);
  }

  /** Whether the call in `slot` must get its turn although its caller has timed out. A run continues without its call. */
  hasActed(activation: Activation, slot: number): boolean {
    if (this.#interrupts.hasHit(activation, slot)) return true;
    const call = this.#isRedeliveredAsk(slot) ? readCall(this.#thread, slot) : undefined;
    // The caller has deleted its large arguments.
    if (call === undefined || storedArgumentsOf(call.message) !== undefined) return false;
    const { status = "ordinary" } = activation.runs?.byOrigin.get(call.origin) ?? {};
    return status === "ordinary" && this.#mayHaveHistory(activation, slot, call);
  }

  /** Whether an expired call has got its turn only because its agent had to be loaded to see that it has no history. */
  isNeedless(activation: Activation, slot: number): boolean {
    const { view, context } = this.#thread;
    if (!this.#isRedeliveredAsk(slot) || deadlineOf(view, slot) > context.nowMs) return false;
    return !this.hasActed(activation, slot);
  }

  /**
   * The action for the transaction's call. If the call is aborted, an action that runs again begins cancelled, and any
   * other throws MESH_CANCELLED instead of beginning.
   */
  guard(transaction: Transaction, action: ActionFunction): ActionFunction {
    // A call with a key or ticket first looks up its result, and may be aborted meanwhile.
    if (keyOf(transaction.header) !== undefined)
      return (ctx, ...args) => this.#admit(transaction, action)(ctx, ...args);
    return this.#admit(transaction, action);
  }

  #admit(transaction: Transaction, action: ActionFunction): ActionFunction {
    if (!this.#isAborted(transaction)) return action;
    if ((transaction.run as Run | undefined)?.stored === undefined) return neverBegin;
    abortTurn(transaction.cell);
    return action;
  }

  #isRedeliveredAsk(slot: number): boolean {
    const type = this.#thread.view.custody.typeOf(slot);
    return (frameFlags(type) & FrameFlag.REDELIVERED) !== 0 && frameKind(type) === FrameKind.ASK;
  }

  #isAborted(transaction: Transaction): boolean {
    const { activation, cell, header } = transaction;
    const { aborts, view } = this.#thread;
    if (typeof header === "object" && header.isAborted === true) return true;
    // An abort that came while the agent was loading has only aborted the turn's signal.
    if (!transaction.isAborted && !aborts.isAborted(cell.slot)) return false;
    return (
      view.custody.kindOf(cell.slot) === FrameKind.ASK &&
      !this.#interrupts.hasHit(activation, cell.slot)
    );
  }

  #mayHaveHistory(activation: Activation, slot: number, { message, origin }: WaitingCall): boolean {
    const { custody } = this.#thread.view;
    if (!this.#isRedeliveredAsk(slot)) return false;
    if (!activation.kind?.actions.has(actionOf(withoutHeader(message)) as string)) return false;
    const hasNotes = custody.words[slot + SLOT_AUX] !== 0;
    const isUnknown = !activation.isLoaded || hasUnloadedRuns(activation);
    return hasNotes || isUnknown || activation.runs?.byOrigin.has(origin) === true;
  }
}

function neverBegin(): never {
  throw new MeshError("MESH_CANCELLED", `the call has not run: ${RECALLED}`);
}
