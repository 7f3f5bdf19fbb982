/**
 * Calls that act before their turn, while an action of their agent awaits something: interrupting calls, an operator's
 * cancellation, replay or reset, signals, and the messages between runs and their children.
 */
import { MeshError } from "../../../../base/api/actor/errors.ts";
import { actionOf, type Call, isWake } from "../../../../base/api/named/call.ts";
import { FrameKind } from "../../../../mailbox/frame.ts";
import type { Activation } from "../../activation.ts";
import { fieldsOf, headerOf, withoutHeader } from "../../calls/call-header.ts";
import { errorReply } from "../../calls/calls.ts";
import type { LargeResults } from "../../calls/large-results.ts";
import { RESET } from "../../calls/protocol.ts";
import { pause, thawed } from "../../thread.ts";
import type { Transaction } from "../../transaction.ts";
import type { WorkerParts } from "../../worker-parts.ts";
import { endedChildReply, needsAttempt, statusOfOpen } from "../calls/child-answers.ts";
import {
  type ChildRequest,
  childOriginOf,
  NO_CHILD,
  RUNNING,
  requestIn,
} from "../child-protocol.ts";
import type { Run } from "../run.ts";
import { originOfCall } from "../stored/kept-runs.ts";
import { CANCEL } from "../stored/records.ts";
import { type BlockedCalls, whyBlocked } from "./blocked-calls.ts";
import { type Interrupts, isInterruptible, openRunOf, runIn } from "./interrupts.ts";
import type { SignalDelivery } from "./signal-delivery.ts";
import { RunSuspension } from "./suspensions.ts";
import {
  answerWaiting,
  entriesOf,
  readCall,
  type WaitingCall,
  withdrawGroupCalls,
} from "./waiting-calls.ts";

/** Messages that are decoded before the thread's other work gets its turn. */
const SCAN_BATCH = 4096;

/** The calls of interest that were seen in one agent's mailbox. Some may have left the mailbox since. */
interface Mailbox {
  /**
   * `early` has the calls that may act before their turn and have not done so yet. `children` has the calls that
   * another agent's action awaits with a key. Both are keyed by rank, the number that identifies a message in arrival order.
   */
  readonly early: Map<number, WaitingCall>;
  readonly children: Map<number, WaitingCall>;
  /** The signals that no run has been offered yet, by rank. */
  readonly signals: Map<number, WaitingCall>;
  /** The delivery of signals that is in progress, and whether another must follow it. */
  delivery: Promise<void> | undefined;
  needsDelivery: boolean;
  /** The ranks of the early calls that are being handled right now. */
  readonly busy: Set<number>;
  /** All messages up to this rank have been read; −1 until the first scan. */
  scannedRank: number;
}

/** The dependencies of {@link EarlyCalls}. */
export interface EarlyCallParts
  extends Pick<WorkerParts, "thread" | "codec" | "store" | "directory"> {
  readonly interrupts: Interrupts;
  readonly results: LargeResults;
  readonly signals: SignalDelivery;
  readonly blockedCalls: BlockedCalls;
}

/**
 * Finds early calls in mailboxes and lets them act. Most are noted when they arrive. Calls that entered a mailbox after
 * a crash, or after waiting for a row, are found by a scan when an action of the activation first awaits something.
 */
export class EarlyCalls {
  readonly #parts: EarlyCallParts;
  readonly #mailboxes = new WeakMap<Activation, Mailbox>();

  constructor(parts: EarlyCallParts) {
    this.#parts = parts;
  }

  /** Notes a call that is about to enter a busy agent's mailbox, if it is an early call. */
  onArrival(slot: number, activation: Activation, message: Call): void {
    if (isEarly(activation, message) || isSignal(activation, message)) this.note(slot, activation);
  }

  /**
   * Notes the message in `slot` if it is an early call. The message is in the mailbox, or is about to be put back
   * there.
   */
  note(slot: number, activation: Activation): void {
    const { thread } = this.#parts;
    const call = readCall(thread, slot);
    if (call === undefined) return;
    const isSent = isSignal(activation, call.message);
    if (!isSent && !isEarly(activation, call.message)) return;
    const mailbox = this.#mailboxOf(activation);
    const calls = isSent ? mailbox.signals : mailbox.early;
    // Forget calls that have left the mailbox here, so that ordinary turns do not have to.
    if (calls.size > 2 * thread.mailboxes.depth[activation.row])
      this.#dropGone(activation, mailbox);
    calls.set(call.rank, call);
    const aheadMs = call.arrivalMs - thread.context.nowMs;
    const due = aheadMs > 0 ? pause(thread, aheadMs) : thawed(thread);
    void due.then(() => this.#retry(activation));
  }

  /** Called when an action can be cancelled (`isNew`), and when it has become a run. */
  onRun({ transaction }: Run, isNew: boolean): void {
    if (isNew) this.#parts.interrupts.watchSchedule(transaction);
    this.onAwait(transaction);
  }

  /** Called when an action has begun to await something. */
  onAwait(during: Transaction): void {
    const { activation } = during;
    if (this.#parts.thread.mailboxes.depth[activation.row] === 0) return;
    const mailbox = this.#mailboxOf(activation);
    const isScanned = mailbox.scannedRank >= 0;
    if (activation.kind?.signals !== undefined) this.#offerSignals(during, mailbox);
    if (isScanned) {
      if (mailbox.early.size > 0) this.#actOn(during, mailbox);
      return;
    }
    const run = isInterruptible(during) ? (during.run as Run | undefined) : undefined;
    const paused = run?.isKept ? run.history.pause() : undefined;
    void this.#scan(activation, mailbox).then(() => {
      if (!during.isOver) this.#actOn(during, mailbox);
      else this.#retry(activation);
      paused?.resume();
      run?.nudge();
    });
  }

  /** Delivers the signals in the mailbox, if the action of `during` is a run. One delivery runs at a time, to keep their order. */
  #offerSignals(during: Transaction, mailbox: Mailbox): void {
    const run = runIn(during);
    if (run === undefined) return;
    mailbox.needsDelivery = mailbox.delivery !== undefined;
    mailbox.delivery ??= this.#deliverSignals(run, mailbox).then(() => {
      mailbox.delivery = undefined;
      run.signals.arriving = undefined;
      if (mailbox.needsDelivery) this.#retry(during.activation);
    });
    run.signals.arriving = mailbox.delivery;
  }

  async #deliverSignals(run: Run, mailbox: Mailbox): Promise<void> {
    const { thread, signals, blockedCalls } = this.#parts;
    await this.#scan(run.transaction.activation, mailbox);
    const due = [...mailbox.signals.values()]
      .filter(({ arrivalMs }) => arrivalMs <= thread.context.nowMs)
      .sort((a, b) => a.rank - b.rank);
    for (const call of due) {
      if (!(await signals.toOpenRun(run, call))) return;
      mailbox.signals.delete(call.rank);
    }
    if (due.length === 0) return;
    blockedCalls.watch(run);
    // The signals may have kept the run from being suspended.
    run.continueSoon();
  }

  /**
   * Whether the call in `slot` cannot deadlock with the running action: a signal for an open run, a parent's request
   * about a child, or a parent's copy of the call now running.
   */
  mayCloseCycle(slot: number, activation: Activation): boolean {
    const during = activation.awaiting as Transaction | undefined;
    const call = readCall(this.#parts.thread, slot);
    if (call === undefined) return false;
    if (isSignal(activation, call.message)) return openRunOf(activation) !== undefined;
    if (fieldsOf(headerOf(call.message)).parentRun === undefined) return false;
    const isCopy = during !== undefined && call.origin === originOfCall(during, during.action);
    return isCopy || requestIn(call.message) !== undefined;
  }

  /**
   * The reply to a parent's request that has got its own turn, about a child run that is not open. Rejects with
   * MESH_STORE.
   */
  async replyInTurn(activation: Activation, request: ChildRequest): Promise<unknown> {
    const mailbox = this.#mailboxOf(activation);
    await this.#scan(activation, mailbox);
    return this.#withdrawAndReply(activation, mailbox, request);
  }

  #mailboxOf(activation: Activation): Mailbox {
    let mailbox = this.#mailboxes.get(activation);
    if (mailbox === undefined) {
      mailbox = {
        early: new Map(),
        children: new Map(),
        signals: new Map(),
        delivery: undefined,
        needsDelivery: false,
        busy: new Set(),
        scannedRank: -1,
      };
      this.#mailboxes.set(activation, mailbox);
    }
    return mailbox;
  }

  #retry(activation: Activation): void {
    const during = activation.awaiting as Transaction | undefined;
    if (during?.cell.alive) this.onAwait(during);
  }

  /** Reads the messages that have come since the last scan. Resolves when the thread is not frozen. */
  async #scan(activation: Activation, mailbox: Mailbox): Promise<void> {
    const { thread, directory } = this.#parts;
    const rankOf = (entry: number): number => thread.view.overflow.rankOf(entry);
    await thawed(thread);
    this.#dropGone(activation, mailbox);
    while (directory.at(activation.row) === activation) {
      const unread = entriesOf(thread, activation.row)
        .filter((entry) => rankOf(entry) > mailbox.scannedRank)
        .sort((a, b) => rankOf(a) - rankOf(b));
      mailbox.scannedRank = Math.max(0, mailbox.scannedRank);
      for (const entry of unread.slice(0, SCAN_BATCH)) {
        const call = readCall(thread, entry);
        mailbox.scannedRank = rankOf(entry);
        if (call === undefined) continue;
        if (isEarly(activation, call.message)) mailbox.early.set(call.rank, call);
        if (isSignal(activation, call.message)) mailbox.signals.set(call.rank, call);
        if (isChildCall(call.message)) mailbox.children.set(call.rank, call);
      }
      if (unread.length <= SCAN_BATCH) return;
      await pause(thread, 0);
    }
  }

  #dropGone({ row }: Activation, { early, children, signals }: Mailbox): void {
    const { thread } = this.#parts;
    if (early.size + children.size + signals.size === 0) return;
    const ranks = new Set(entriesOf(thread, row).map((each) => thread.view.overflow.rankOf(each)));
    for (const calls of [early, children, signals])
      for (const rank of calls.keys()) if (!ranks.has(rank)) calls.delete(rank);
  }

  #actOn(during: Transaction, mailbox: Mailbox): void {
    const { activation } = during;
    const { nowMs } = this.#parts.thread.context;
    const mayInterrupt = isInterruptible(during);
    const mayAct = ({ rank, arrivalMs, message }: WaitingCall): boolean =>
      !mailbox.busy.has(rank) && arrivalMs <= nowMs && (mayInterrupt || !!requestIn(message));
    if (![...mailbox.early.values()].some(mayAct)) return;
    this.#dropGone(activation, mailbox);
    for (const call of [...mailbox.early.values()].filter(mayAct)) {
      const request = requestIn(call.message);
      if (request?.cancels && childOriginOf(request) === originOfCall(during, during.action)) {
        cancelChild(during);
        continue;
      }
      mailbox.busy.add(call.rank);
      void this.#act(during, mailbox, call).then((isDone) => {
        mailbox.busy.delete(call.rank);
        if (isDone) mailbox.early.delete(call.rank);
        else if (activation.awaiting !== during) this.#retry(activation);
      });
    }
  }

  /**
   * Lets an early call act on the running action. Resolves with true if the call is done with, and false if it may have
   * to act on a later action.
   */
  async #act(during: Transaction, mailbox: Mailbox, call: WaitingCall): Promise<boolean> {
    const { thread, interrupts } = this.#parts;
    const { message } = call;
    const request = requestIn(message);
    if (request !== undefined) return this.#answer(during, mailbox, call, request);
    const isStream = during.signal !== undefined;
    if (isWake(message)) {
      // Only a stream needs the wake message. A run watches the schedule with its own timer.
      if (isStream) interrupts.watchSchedule(during);
      return true;
    }
    if (actionOf(withoutHeader(message)) === RESET) {
      if (runIn(during) !== undefined) await giveUpTurn(during.run as Run);
      return false;
    }
    const { run: id, isChildNotice, cancelNumber } = fieldsOf(headerOf(message));
    if (id === undefined) return interrupts.hitFromMailbox(during, call);
    const run = during.run as Run;
    if (isStream || (id !== run.id && !isChildNotice)) return false;
    if (actionOf(withoutHeader(message)) === CANCEL) {
      run.cancellation.cancelByCommand(cancelNumber);
      return true;
    }
    // A replay or dead letter of the open run would wait like a stalled call. Drop it once the run is stored as open.
    if (!isChildNotice) await run.storage.flushSoon();
    await thawed(thread);
    if (during.isOver) return false;
    if (isChildNotice) run.children.onNotice();
    else run.continueSoon();
    answerWaiting(thread, during.activation.row, call, undefined);
    return true;
  }

  async #answer(
    during: Transaction,
    mailbox: Mailbox,
    call: WaitingCall,
    request: ChildRequest,
  ): Promise<boolean> {
    const { thread } = this.#parts;
    const { activation } = during;
    const origin = childOriginOf(request);
    if (originOfCall(during, during.action) === origin) {
      await thawed(thread);
      const isStored = activation.runs?.byOrigin.has(origin) === true;
      // The parent takes a stored child without an outcome for a deleted one, so the outcome must be stored too.
      if (isStored) openRunOf(activation)?.storage.amend({ wasSuspended: true });
      const status = isStored ? statusOfOpen({}) : RUNNING;
      return !during.isOver && answerWaiting(thread, activation.row, call, status);
    }
    await this.#scan(activation, mailbox);
    const child = activation.runs?.byOrigin.get(origin);
    if (during.isOver || !during.cell.alive || needsAttempt(request, child)) return false;
    const reply =
      child?.status === "open"
        ? statusOfOpen(child)
        : await this.#withdrawAndReply(activation, mailbox, request).catch((error) =>
            errorReply(error, thread.plan.maxPayloadBytes),
          );
    await thawed(thread);
    const run = reply === NO_CHILD ? openRunOf(activation) : undefined;
    const reason = run && whyBlocked(run);
    const explained = reason === undefined ? reply : { ...NO_CHILD, reason };
    return during.cell.alive && answerWaiting(thread, activation.row, call, explained);
  }

  async #withdrawAndReply(
    activation: Activation,
    { children }: Mailbox,
    request: ChildRequest,
  ): Promise<unknown> {
    const { thread, results } = this.#parts;
    const origin = childOriginOf(request);
    if (request.cancels) withdrawGroupCalls(thread, activation.row, origin);
    for (const copy of children.values()) {
      if (copy.origin !== origin || copy.frameKind !== FrameKind.ASK) continue;
      if (!answerWaiting(thread, activation.row, copy, NO_CHILD))
        throw new MeshError(
          "MESH_STORE",
          `a call in the mailbox of ${activation.name} could not be read from the overflow storage; retry`,
        );
    }
    return results.fit(await endedChildReply(this.#parts, activation, request), undefined);
  }
}

/**
 * Cancels the running action for its parent. The parent's request stays in the mailbox: it is answered when the action
 * has ended, and cancels the action again if that becomes a run.
 */
function cancelChild(during: Transaction): void {
  const { cell, action, activation } = during;
  const run = during.run as Run | undefined;
  if (run?.isKept) run.cancellation.cancel();
  else if (!cell.signal.aborted) {
    const text = `${action} of ${activation.name} was cancelled`;
    cell.more.controller?.abort(new MeshError("MESH_CANCELLED", text));
  }
}

/** Suspends a run at once, whatever it awaits, so that the next message gets the turn. */
async function giveUpTurn(run: Run): Promise<void> {
  await run.storage.flushSoon();
  if (run.storage.log !== undefined)
    run.transaction.waits.deadline?.endTurn(new RunSuspension(run.wallMs()));
}

function isEarly({ kind }: Activation, message: Call): boolean {
  if (isWake(message)) return kind?.interrupts !== undefined;
  const { run } = fieldsOf(headerOf(message));
  const action = actionOf(withoutHeader(message)) as string;
  return run !== undefined || action === RESET || kind?.interrupts?.has(action) === true;
}

function isSignal({ kind }: Activation, message: Call): boolean {
  return kind?.signals?.has(actionOf(withoutHeader(message)) as string) === true;
}

function isChildCall(message: Call): boolean {
  const { run, parentRun, isWithdrawable } = fieldsOf(headerOf(message));
  return (parentRun !== undefined || isWithdrawable === true) && run === undefined;
}
