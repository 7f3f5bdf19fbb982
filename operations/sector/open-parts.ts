import type { Hooks } from "../../actors/hooks.ts";
import type { SendDeduplicator } from "../../actors/sending/send-deduplicator.ts";
import type { SharedPayloads } from "../../actors/sending/shared-payloads.ts";
import type { ThreadContext } from "../../actors/thread/context.ts";
import type { TimerTarget } from "../../actors/thread/timer-wheel.ts";
import type { TurnRunner } from "../../actors/turns/turn-runner.ts";
import { MARK_SKIPPED } from "../../base/coordination/registry/operation-mark.ts";
import { Count, SLOT_FRAME } from "../../mailbox/layout.ts";
import {
  ABSENT_LEAD,
  OperationFlag,
  ReportFlag,
  ROW_CONFIDENCE,
  ROW_LEAD,
} from "../../mailbox/operation-frame.ts";
import { WorkClass } from "../../mailbox/run-queue.ts";
import type { ArrivalPlanner } from "./arrival-planner.ts";
import { Attempts } from "./attempts.ts";
import type { OutcomeRecorder } from "./outcome-recorder.ts";
import type { PendingActs } from "./pending-acts.ts";
import type { PostponedParts } from "./postponed-parts.ts";
import type { SectorOperation } from "./sector-operation.ts";
import type { SectorReports } from "./sector-reports.ts";

/** How long before T a large operation reports, ms. At T, its acts would delay the report. */
const EARLY_REPORT_MS = 20;
/** Time from the report at T to the next one, ms. */
const FOLLOW_UP_MS = 8;
/**
 * The waits before the final report for the acts that the deadline aborts, ms. Timers fire in order, so the first wait
 * ends after the last abort. Each is a timer of its own, so the event loop gets a turn however long the thread stalls.
 */
const ABORT_WAITS_MS = [1, 5, 5];

/** How often a part that awaits queued reports of acts tells main so, ms. */
const QUEUED_REPORTS_MS = 200;

/** The collaborators of {@link OpenParts}. */
export interface OpenPartsParts {
  readonly thread: ThreadContext;
  readonly hooks: Pick<Hooks, "cycle" | "devices" | "named">;
  readonly payloads: SharedPayloads;
  readonly deduplicator: SendDeduplicator;
  readonly turnRunner: TurnRunner;
  readonly arrivalPlanner: ArrivalPlanner;
  readonly reports: SectorReports;
  readonly pendingActs: PendingActs;
  readonly outcomes: OutcomeRecorder;
  readonly postponed: PostponedParts;
}

/** The unfinished parts of this thread's sectors, from their first report until they close and free their frames. */
export class OpenParts implements TimerTarget {
  readonly #thread: ThreadContext;
  readonly #hooks: Pick<Hooks, "cycle" | "devices" | "named">;
  readonly #payloads: SharedPayloads;
  readonly #deduplicator: SendDeduplicator;
  readonly #turnRunner: TurnRunner;
  readonly #arrivalPlanner: ArrivalPlanner;
  readonly #reports: SectorReports;
  readonly #pendingActs: PendingActs;
  readonly #outcomes: OutcomeRecorder;
  readonly #postponed: PostponedParts;
  readonly #attempts = new Attempts();
  readonly #bySlot = new Map<number, SectorOperation>();
  #last: SectorOperation | undefined;
  readonly #onEarlyReport: TimerTarget = {
    onTimer: (slot) => this.#reportEarly(this.partOf(slot)),
  };
  readonly #onFollowUp: TimerTarget = { onTimer: (slot) => this.report(this.partOf(slot)) };

  constructor(parts: OpenPartsParts) {
    this.#thread = parts.thread;
    this.#hooks = parts.hooks;
    this.#payloads = parts.payloads;
    this.#deduplicator = parts.deduplicator;
    this.#turnRunner = parts.turnRunner;
    this.#arrivalPlanner = parts.arrivalPlanner;
    this.#reports = parts.reports;
    this.#pendingActs = parts.pendingActs;
    this.#outcomes = parts.outcomes;
    this.#postponed = parts.postponed;
  }

  /** Number of unfinished parts on this thread. */
  get size(): number {
    return this.#bySlot.size;
  }

  /** The unfinished parts. */
  get all(): Iterable<SectorOperation> {
    return this.#bySlot.values();
  }

  /** Opens a part that has arrived. */
  add(part: SectorOperation): void {
    this.#attempts.begin(part, this.all);
    this.#postponed.begin(part);
    this.#bySlot.set(part.slot, part);
    this.setCloseTimer(part);
  }

  /** Sets the timer of the part's close time or deadline, if it has one. */
  setCloseTimer(part: SectorOperation): void {
    const endMs = part.closeMs || part.deadlineMs;
    if (endMs !== 0) part.closeTimer = this.#thread.wheel.schedule(endMs, this, part.slot);
  }

  /** A large part reports just before T. */
  setEarlyReportTimer(part: SectorOperation): void {
    const { wheel, nowMs } = this.#thread;
    const reportMs = part.arrivalMs - EARLY_REPORT_MS;
    if (part.has(OperationFlag.LARGE) && reportMs > nowMs && !part.closed)
      part.reportTimer = wheel.schedule(reportMs, this.#onEarlyReport, part.slot);
  }

  /** At T: an absent device is skipped, unless it may act by itself. Then its report is awaited. */
  skipAbsent(part: SectorOperation): void {
    for (const bit of part.absent?.keys() ?? []) {
      if (this.#hooks.devices?.mayKnow(part, part.firstAgent + bit) === true) continue;
      part.absent?.delete(bit);
      part.stopWaitingFor(bit);
      part.row(bit, ROW_LEAD, ABSENT_LEAD);
      part.row(bit, ROW_CONFIDENCE, Number.NaN);
      this.noteSkipped(part, bit);
    }
  }

  /** Counts an agent as skipped. */
  noteSkipped(part: SectorOperation, bit: number): void {
    part.progress.noteSkipped(bit, this.#thread.counters.cycle);
    this.#outcomes.mark(part, bit, MARK_SKIPPED);
    this.#hooks.devices?.onSkipped(part, part.firstAgent + bit);
  }

  /** Puts the operation into an agent's mailbox. */
  enqueue(part: SectorOperation, agent: number, priority: number): void {
    const { mailboxes, runQueue } = this.#thread;
    mailboxes.push(agent, priority, part.slot, 0);
    runQueue.noteMessage(agent, part.arrivalMs > 0 ? WorkClass.TIMED : WorkClass.BACKGROUND);
    if (this.#hooks.named !== undefined) this.reportIfBusy(part.slot, agent);
    part.standing++;
    if (!this.#turnRunner.isBusy(agent)) runQueue.push(agent);
  }

  reportIfBusy(slot: number, agent: number): void {
    const { queueDepth, currentSinceMs } = this.#thread.view.registry;
    if (queueDepth[agent] > 1 || currentSinceMs[agent] > 0) this.#hooks.named?.onBusy(agent, slot);
  }

  /** The part in `slot`; undefined when it is over. */
  partIn(slot: number): SectorOperation | undefined {
    return this.#last?.slot === slot ? this.#last : this.#bySlot.get(slot);
  }

  /** Whether an unfinished operation includes the agent. */
  isAddressed(agent: number): boolean {
    for (const part of this.all) {
      const bit = agent - part.firstAgent;
      if (bit >= 0 && bit < part.agents && part.addresses(bit)) return true;
    }
    return false;
  }

  /** The part's message. Throws if it is corrupted, or the operation has ended. */
  payloadOf(part: SectorOperation): unknown {
    return this.#payloads.messageAt(this.#thread.view.custody.words, part.slot + SLOT_FRAME);
  }

  #reportEarly(part: SectorOperation): void {
    part.reportTimer = 0;
    this.#reports.send(part, 0);
  }

  /**
   * Reports the progress after T, and again at doubling intervals. About as many agents are READY by T as a quorum
   * needs, so it is often reached just after T, long before the last straggler lets the part close.
   */
  report(part: SectorOperation): void {
    part.reportTimer = 0;
    if (part.closed) return;
    this.#reports.send(part, 0);
    const { nowMs, wheel } = this.#thread;
    const waitMs = Math.max(FOLLOW_UP_MS, nowMs - part.arrivalMs);
    part.reportTimer = wheel.schedule(nowMs + waitMs, this.#onFollowUp, part.slot);
  }

  /** Closes the parts that another node or the next start continues. */
  leave(isLeft: (part: SectorOperation) => boolean): void {
    for (const part of this.all) {
      if (part.closed || !isLeft(part)) continue;
      part.hasLeft = true;
      part.holding = 0;
      this.#cancelSends(part);
      this.#close(part);
    }
  }

  /** The operation's close time: the sector sends its final report, and unfinished agents are TRANSIT. */
  onTimer(slot: number): void {
    const part = this.#bySlot.get(slot);
    if (part === undefined) return;
    part.closeTimer = 0;
    if (part.closed) return;
    const { nowMs } = this.#thread;
    const reportsDueMs = this.#pendingActs.queuedReportsDueMs(part);
    if (reportsDueMs > nowMs) {
      this.#reports.send(part, ReportFlag.QUEUED);
      this.#closeLater(part, Math.min(reportsDueMs, nowMs + QUEUED_REPORTS_MS));
    } else if (this.#pendingActs.areDue(part))
      this.#closeLater(part, this.#pendingActs.endMs(part));
    else if (part.abortWaits < ABORT_WAITS_MS.length && this.#pendingActs.areRunning(part)) {
      // A running act counts as READY, which would be false for one that is about to give up.
      this.#closeLater(part, this.#thread.refreshClock() + ABORT_WAITS_MS[part.abortWaits++]);
    } else this.#close(part);
  }

  #closeLater(part: SectorOperation, atMs: number): void {
    part.isOverdue = true;
    part.closeTimer = this.#thread.wheel.schedule(atMs, this, part.slot);
  }

  /** Cancels a part that was aborted before T. Running turns finish, but their outcomes are ignored. */
  cancel(part: SectorOperation): void {
    this.#cancelSends(part);
    part.holding = 0;
    part.arrived = true;
    part.hasLeft = true;
    if (part.closed) this.settle(part);
    else this.#close(part);
  }

  #cancelSends(part: SectorOperation): void {
    for (const timer of part.releases) this.#thread.releases.cancel(timer);
    part.scheduled = 0;
  }

  /** Closes a cancelled part. Its final report has as READY only the agents for which that comes too late. */
  withdraw(part: SectorOperation): void {
    part.isWithdrawn = true;
    if (part.arrived) {
      if (!part.closed) this.#close(part);
      return;
    }
    this.#pendingActs.giveUp(part);
    this.cancel(part);
  }

  /** The part in `slot`, which must be unfinished. */
  partOf(slot: number): SectorOperation {
    if (this.#last?.slot === slot) return this.#last;
    this.#last = this.#bySlot.get(slot) as SectorOperation;
    return this.#last;
  }

  /** Closes or ends the part if it waits for nothing more. Call it after each outcome. */
  settle(part: SectorOperation): void {
    // A sector's report takes longer than its acts, so the other sectors act first.
    if (part.isInBatch) return;
    if (part.closed) {
      if (part.over) this.#end(part);
    } else if (part.holding === 0 && (part.open === 0 || part.isOverdue)) {
      this.#close(part);
    }
  }

  #close(part: SectorOperation): void {
    // A window of 0, or a step of the wall clock, can close a part before its T is handled.
    if (!part.hasLeft) this.skipAbsent(part);
    part.closed = true;
    this.#postponed.close(part);
    this.#hooks.devices?.onClosed(part);
    const { wheel } = this.#thread;
    this.#arrivalPlanner.closed(part);
    if (part.holding > 0 || part.stillBehind !== undefined) this.#pendingActs.giveUp(part);
    if (part.closeTimer !== 0) wheel.cancel(part.closeTimer);
    if (part.reportTimer !== 0) wheel.cancel(part.reportTimer);
    part.closeTimer = part.reportTimer = 0;
    this.#reports.send(part, part.hasLeft && !part.isWithdrawn ? 0 : ReportFlag.FINAL);
    if (part.over) this.#end(part);
  }

  #end(part: SectorOperation): void {
    if (!this.#bySlot.delete(part.slot)) return;
    if (part.isAhead) this.#thread.partsAhead--;
    if (part.hedgeTimer !== 0) this.#thread.wheel.cancel(part.hedgeTimer);
    part.hedgeTimer = 0;
    this.#attempts.end(part, this.#thread.nowMs);
    this.#deduplicator.forgetOperation(part.root);
    this.#last = undefined;
    const { counters, releases, hiddenClasses } = this.#thread;
    part.prepared = undefined;
    hiddenClasses.keep("part", part);
    if (part.action) hiddenClasses.keep("action", part.action);
    if (part.arrivalTimer !== 0) releases.cancel(part.arrivalTimer);
    if (part.late && !part.hasLeft) this.#reports.send(part, ReportFlag.FINAL | ReportFlag.LATE);
    counters.counts[Count.HANDLED]++;
    this.#hooks.cycle.finish(part.slot, true);
    if (this.#bySlot.size === 0) this.#payloads.forget();
  }
}
