import type { AgentCell } from "../../actors/cell/cell.ts";
import type { Hooks, OperationTurns, Probes } from "../../actors/hooks.ts";
import type { Outbox } from "../../actors/sending/outbox.ts";
import type { SendDeduplicator } from "../../actors/sending/send-deduplicator.ts";
import { HashMismatchError, type SharedPayloads } from "../../actors/sending/shared-payloads.ts";
import { isTraced } from "../../actors/sending/spans.ts";
import type { ThreadContext } from "../../actors/thread/context.ts";
import type { TimerTarget } from "../../actors/thread/timer-wheel.ts";
import type { TurnRunner } from "../../actors/turns/turn-runner.ts";
import type { ConflictDetail, Result } from "../../api/actor/result.ts";
import { isOver } from "../../coordination/registry/agent-state.ts";
import {
  MARK_PLANNED,
  MARK_SENT,
  MARK_SKIPPED,
  markByte,
} from "../../coordination/registry/operation-mark.ts";
import { ABSENT } from "../../coordination/registry/presence.ts";
import { SKIP_MARKS } from "../../coordination/routing/routes.ts";
import { isNamedRow } from "../../coordination/topology/topology.ts";
import { NO_HOLD } from "../../mailbox/hold.ts";
import { HELD, SKIPPED } from "../../mailbox/journal-entry.ts";
import { CONTROL_ARRIVAL_F64, Count, SLOT_FRAME } from "../../mailbox/layout.ts";
import {
  ABSENT_LEAD,
  OperationFlag,
  ReportFlag,
  ROW_CONFIDENCE,
  ROW_LEAD,
  ROW_READY_ERROR,
} from "../../mailbox/operation-frame.ts";
import { WorkClass } from "../../mailbox/run-queue.ts";
import { AbortedCalls } from "./aborted-calls.ts";
import { ActBatch, NO_MESSAGE } from "./act-batch.ts";
import type { ArrivalPlanner, ArrivalPlannerParts } from "./arrival-planner.ts";
import { Attempts } from "./attempts.ts";
import { HedgedRequests } from "./hedged-requests.ts";
import { SectorOperationEnvelope } from "./operation-envelope.ts";
import { OperationGates } from "./operation-gates.ts";
import { OperationSlots } from "./operation-slots.ts";
import { OutcomeRecorder } from "./outcome-recorder.ts";
import { PendingActs } from "./pending-acts.ts";
import { PostponedParts } from "./postponed-parts.ts";
import { type Hedge, SectorOperation } from "./sector-operation.ts";
import { SectorReports } from "./sector-reports.ts";
import { isShutAtSend } from "./send-routes.ts";

/** How long before T a large operation reports, ms. At T, its acts would delay the report. */
const EARLY_REPORT_MS = 20;
/** Time from the report at T to the next one, ms. */
const FOLLOW_UP_MS = 8;
/** How long after T the turns begin that only wait for devices' reports, ms. Devices on this machine need the CPU at T. */
const DEVICE_ACTS_MS = 15;
/** Time that main gets to move T, if the wall clock has stepped just before it, ms. */
const MOVE_MS = 250;
/**
 * The waits before the final report for the acts that the deadline aborts, ms. Timers fire in order, so the first wait
 * ends after the last abort. Each is a timer of its own, so the event loop gets a turn however long the thread stalls.
 */
const ABORT_WAITS_MS = [1, 5, 5];

/** How often a part that awaits queued reports of acts tells main so, ms. */
const QUEUED_REPORTS_MS = 200;

/** A release is scheduled under its slot times this, plus its agent's bit. */
const BITS = 2 ** 24;

/** The collaborators of {@link SectorCoordinator}. */
export interface SectorCoordinatorParts
  extends Pick<ArrivalPlannerParts, "thread" | "cells" | "payloads" | "turnRunner"> {
  readonly hooks: Pick<Hooks, "conflicts" | "cycle" | "devices" | "journal" | "named" | "roles">;
  readonly deduplicator: SendDeduplicator;
  readonly outbox: Outbox;
  readonly arrivalPlanner: ArrivalPlanner;
  readonly probes: Probes;
}

/**
 * The sector coordinators of this thread, which run each sector's part of an operation. One copy of the frame stays in
 * custody until the last agent is done. Each agent is planned from its own row, and gets a reference to the frame in
 * its mailbox at its own send time. Bitmaps (`sector-progress.ts`) track which agents are done.
 *
 * frame ─▶ gate open? ─▶ plan ─▶ release ─▶ turn ─▶ READY ─▶ hold until T ─▶ act ─▶ report
 */
export class SectorCoordinator implements OperationTurns, TimerTarget {
  readonly #thread: ThreadContext;
  readonly #hooks: SectorCoordinatorParts["hooks"];
  readonly #payloads: SharedPayloads;
  readonly #deduplicator: SendDeduplicator;
  readonly #outbox: Outbox;
  readonly #turnRunner: TurnRunner;
  readonly #arrivalPlanner: ArrivalPlanner;
  readonly #probes: Probes;
  /** The custody slots of the parts. */
  readonly slots: OperationSlots;
  /** Runs the acts at T. */
  readonly batch: ActBatch;
  readonly #reports: SectorReports;
  readonly #hedges: HedgedRequests;
  readonly #gates: OperationGates;
  readonly #abortedCalls: AbortedCalls;
  readonly #heldActs: PendingActs;
  readonly #outcomes: OutcomeRecorder;
  readonly #postponed: PostponedParts;
  readonly #attempts = new Attempts();
  readonly #parts = new Map<number, SectorOperation>();
  #last: SectorOperation | undefined;
  readonly #onRelease: TimerTarget = { onTimer: (data) => this.#due(data) };
  readonly #onArrival: TimerTarget = { onTimer: (slot) => this.#arrive(slot | 0) };
  readonly #onEarlyReport: TimerTarget = {
    onTimer: (slot) => this.#reportEarly(this.#partOf(slot)),
  };
  readonly #onFollowUp: TimerTarget = { onTimer: (slot) => this.#report(this.#partOf(slot)) };

  constructor(parts: SectorCoordinatorParts) {
    const { thread, hooks, cells, outbox } = parts;
    this.#thread = thread;
    this.#hooks = hooks;
    this.#payloads = parts.payloads;
    this.#deduplicator = parts.deduplicator;
    this.#outbox = outbox;
    this.#turnRunner = parts.turnRunner;
    this.#arrivalPlanner = parts.arrivalPlanner;
    this.#probes = parts.probes;
    this.slots = new OperationSlots(thread);
    this.batch = new ActBatch({
      ...parts,
      messageOf: (part) => this.#batchMessage(part),
      actLater: (part, bit) => this.#act(part, bit),
      onDone: (part) => this.#afterArrival(part),
    });
    this.#reports = new SectorReports(thread, hooks, outbox);
    this.#hedges = new HedgedRequests(parts, this);
    this.#gates = new OperationGates(thread);
    this.#abortedCalls = new AbortedCalls(thread, cells, hooks);
    this.#heldActs = new PendingActs(thread, cells, hooks);
    this.#outcomes = new OutcomeRecorder(thread, hooks);
    this.#postponed = new PostponedParts(thread, (part) => this.#resume(part));
  }

  /** Number of unfinished parts on this thread. */
  get size(): number {
    return this.#parts.size;
  }

  begin(slot: number): void {
    const part = new SectorOperation(this.#thread.view, slot);
    const times = this.#gates.movedTimes(part);
    if (times !== undefined) part.moveTo(times);
    part.takenMs = this.#thread.refreshClock();
    this.#attempts.begin(part, this.#parts.values());
    this.#postponed.begin(part);
    this.#parts.set(slot, part);
    this.#setCloseTimer(part);
    if (!this.#gates.confirm(part)) this.#start(part);
  }

  #setCloseTimer(part: SectorOperation): void {
    const endMs = part.closeMs || part.deadlineMs;
    if (endMs !== 0) part.closeTimer = this.#thread.wheel.schedule(endMs, this, part.slot);
  }

  /** Starts parts whose gate has opened, ends those whose gate will not, and applies aborts and moves of T. */
  passGates(): number {
    if (!this.hasGateUpdates) return 0;
    const passed = this.#gates.passed();
    for (const part of passed) if (this.#parts.get(part.slot) === part) this.#start(part);
    const changeable = this.#gates.changeable(this.#parts.values());
    // After `changeable`, which marks the changes as seen.
    this.#abortedCalls.abortOpenTurns(this.#parts.values());
    for (const part of changeable) {
      if (this.#gates.isWithdrawn(part)) this.#withdraw(part);
      else if (this.#gates.isCancelled(part)) this.#cancel(part);
      else if (!part.closed) this.#move(part);
    }
    return passed.length + changeable.length;
  }

  /** Sets the part's timers again if its T has moved. */
  #move(part: SectorOperation): void {
    const times = this.#gates.movedTimes(part);
    if (times === undefined) return;
    const { releases, wheel } = this.#thread;
    part.moveTo(times);
    for (const [i, bit] of part.releaseBits.entries()) {
      if (!releases.cancel(part.releases[i])) continue;
      const sendAtMs = Math.max(0, part.arrivalMs - part.at(bit, ROW_LEAD));
      part.releases[i] = releases.schedule(sendAtMs, this.#onRelease, part.slot * BITS + bit);
    }
    wheel.cancel(part.closeTimer);
    wheel.cancel(part.reportTimer);
    part.reportTimer = 0;
    this.#setCloseTimer(part);
    if (releases.cancel(part.arrivalTimer)) this.#setArrivalTimers(part);
    this.#hooks.devices?.onMoved(part);
    if (this.#postponed.lift(part)) this.#resume(part);
  }

  get hasGateUpdates(): boolean {
    return this.#gates.hasUpdates;
  }

  /** See {@link OperationGates.isOpen}. */
  isOpen(part: SectorOperation): boolean {
    return this.#gates.isOpen(part);
  }

  #start(part: SectorOperation): void {
    const startMs = this.#thread.nowMs;
    const planningMs = this.isOpen(part) ? this.#arrivalPlanner.planningMs(part) : 0;
    if (planningMs > 0) {
      part.plannedMs ||= startMs;
      this.#postponed.postpone(part, planningMs);
      return;
    }
    part.allocateRows();
    part.isAhead = part.aheadMs > 0;
    if (part.isAhead) this.#thread.partsAhead++;
    if (this.isOpen(part)) {
      // Keep the part open, or an agent that is refused at once would end it before the others are planned.
      part.open++;
      if (part.arrivalMs > 0) this.#arrivalPlanner.beginPart(part);
      if (part.isImmediate && !part.hasLeft && part.progress.isEmpty) this.#takeAll(part);
      else this.#takeEach(part);
      part.open--;
      if (part.arrivalMs > 0) this.#setArrivalTimers(part);
    } else {
      part.open = 0;
      // A dead worker may have left agents that are READY.
      this.#heldActs.giveUp(part);
    }
    const endMs = this.#thread.refreshClock();
    part.plannedMs ||= endMs;
    part.meter?.planned(part, endMs - startMs);
    this.#settle(part);
  }

  /** Takes the addressed agents, except those that have yet to finish an overdue operation. */
  #takeEach(part: SectorOperation): void {
    const earlier = this.#postponed.earlierThan(part);
    const { heldBack } = part;
    part.heldBack = undefined;
    for (let bit = part.nextBit(0); bit < part.agents; bit = part.nextBit(bit + 1)) {
      if (heldBack?.has(bit) === false) continue;
      if (earlier.length > 0 && earlier.some((other) => other.isUnfinished(bit))) {
        part.heldBack ??= new Set();
        part.heldBack.add(bit);
      } else this.#take(part, bit);
    }
    if (part.heldBack !== undefined) this.#postponed.retry(part);
  }

  /** Continues with a part that was postponed. */
  #resume(part: SectorOperation): void {
    if (part.heldBack === undefined) {
      this.#start(part);
      return;
    }
    part.open++;
    if (this.isOpen(part)) this.#takeEach(part);
    part.open--;
    this.#settle(part);
  }

  #setArrivalTimers(part: SectorOperation): void {
    const { releases, wheel, nowMs, view } = this.#thread;
    const knownMs = view.controlDoubles[CONTROL_ARRIVAL_F64];
    if (knownMs < nowMs || part.arrivalMs < knownMs)
      view.controlDoubles[CONTROL_ARRIVAL_F64] = part.arrivalMs;
    part.arrivalTimer = releases.schedule(part.arrivalMs, this.#onArrival, part.slot);
    const reportMs = part.arrivalMs - EARLY_REPORT_MS;
    if (part.has(OperationFlag.LARGE) && reportMs > nowMs && !part.closed)
      part.reportTimer = wheel.schedule(reportMs, this.#onEarlyReport, part.slot);
  }

  /** The fast path of {@link #take}, for an immediate part that has just begun: it needs no plan and no timers. */
  #takeAll(part: SectorOperation): void {
    const { view, mailboxes, runQueue } = this.#thread;
    const { registry } = view;
    const { state, presence, mark } = registry;
    const { marks } = view.routes;
    const { slot, priority, firstAgent, agents } = part;
    const requires = (part.requiresLow | part.requiresHigh) !== 0;
    const sent = markByte(part.operation, MARK_SENT);
    for (let bit = 0; bit < agents; bit++) {
      if (!part.addresses(bit)) continue;
      const agent = firstAgent + bit;
      const isShut = (marks[agent] & SKIP_MARKS) !== 0 || presence[agent] === ABSENT;
      if (
        isShut ||
        isOver(state[agent]) ||
        (requires && !part.hasRequiredCapabilities(registry, agent))
      ) {
        this.#take(part, bit);
        continue;
      }
      part.waitFor(bit);
      part.standing++;
      mark[agent] = sent;
      mailboxes.push(agent, priority, slot, 0);
      runQueue.noteMessage(agent, WorkClass.BACKGROUND);
      if (this.#hooks.named !== undefined) this.#reportIfBusy(slot, agent);
      // The turn runner passes over a busy agent. Asking here would load every cell into the cache twice.
      runQueue.push(agent);
    }
  }

  /** Schedules one agent's message, or sends it immediately if there is no T. */
  #take(part: SectorOperation, bit: number): void {
    const { view } = this.#thread;
    const agent = part.firstAgent + bit;
    const { progress } = part;
    // Work that a dead thread had committed is not repeated.
    if (progress.isDone(bit)) {
      if (part.holds && progress.isHolding(bit)) this.#hold(part, bit);
      return;
    }
    if (progress.isSkipped(bit)) return;
    const state = view.registry.state[agent];
    // It may be healed, or come online, before its send.
    const mayReturn = part.has(OperationFlag.ROUTED_AT_SEND) && !isNamedRow(view.topology, agent);
    if (isOver(state) && !mayReturn) {
      this.#noteSkipped(part, bit);
      return;
    }
    part.waitFor(bit);
    // Reuse the outcome of an earlier attempt, even if the agent is busy with something else now.
    if (this.#recall(part, bit)) return;
    if (view.registry.presence[agent] !== ABSENT) this.#schedule(part, bit);
    else if (mayReturn) this.#scheduleOffline(part, bit);
    else if (!this.#awaitDevice(part, bit, false)) this.#takeAbsent(part, bit);
  }

  #scheduleOffline(part: SectorOperation, bit: number): void {
    part.offline ??= new Set();
    part.offline.add(bit);
    this.#schedule(part, bit, true);
  }

  /**
   * A service is absent until its new node has probed it. To skip it would say that it did not get the request, so its
   * turn waits for it, and finds out.
   */
  #takeAbsent(part: SectorOperation, bit: number): void {
    if (this.#hooks.devices?.mayHaveCalled(part, part.firstAgent + bit) === true) {
      this.#schedule(part, bit);
      return;
    }
    part.stopWaitingFor(bit);
    this.#noteSkipped(part, bit);
  }

  /** Keeps the place of an absent agent, if it is a device and the part has a T. */
  #awaitDevice(part: SectorOperation, bit: number, isDue: boolean): boolean {
    if (part.arrivalMs === 0 || this.#hooks.devices?.has(part.firstAgent + bit) !== true)
      return false;
    part.absent ??= new Map();
    part.absent.set(bit, isDue);
    return true;
  }

  /** A device has come online, and takes part in the operations that have kept its place. */
  onPresent(agent: number): void {
    for (const part of this.#parts.values()) {
      const bit = agent - part.firstAgent;
      const isDue = part.absent?.get(bit);
      if (isDue === undefined || part.closed || !this.isOpen(part)) continue;
      part.absent?.delete(bit);
      if (isDue) this.#send(part, bit);
      else this.#schedule(part, bit, true);
    }
  }

  /** At T: an absent device is skipped, unless it may act by itself. Then its report is awaited. */
  #skipAbsent(part: SectorOperation): void {
    for (const bit of part.absent?.keys() ?? []) {
      if (this.#hooks.devices?.mayKnow(part, part.firstAgent + bit) === true) continue;
      part.absent?.delete(bit);
      part.stopWaitingFor(bit);
      part.row(bit, ROW_LEAD, ABSENT_LEAD);
      part.row(bit, ROW_CONFIDENCE, Number.NaN);
      this.#noteSkipped(part, bit);
    }
  }

  /** `hasReturned`: the agent was absent, so its measurements are too old to skip it. */
  #schedule(part: SectorOperation, bit: number, hasReturned = false): void {
    const { view, nowMs, releases } = this.#thread;
    const agent = part.firstAgent + bit;
    if (!part.hasRequiredCapabilities(view.registry, agent)) {
      part.standing++;
      this.#conflict(part, agent, {
        type: "CAPABILITY_MISMATCH",
        expected: "all capabilities that the operation requires",
      });
      return;
    }
    if (part.arrivalMs === 0) {
      part.scheduled++;
      this.#due(part.slot * BITS + bit);
      return;
    }
    if (!this.#arrivalPlanner.knows(agent)) this.#probes.probe(agent);
    const sendAtMs = this.#arrivalPlanner.plan(part, bit);
    // A device runs an urgent call alongside its other work.
    const maySkip =
      !hasReturned &&
      !part.has(OperationFlag.CARRIED) &&
      !(part.priority === 3 && this.#hooks.devices?.has(agent) === true);
    if (sendAtMs === Number.POSITIVE_INFINITY && maySkip) {
      part.stopWaitingFor(bit);
      this.#noteSkipped(part, bit);
    } else if (sendAtMs <= nowMs || sendAtMs === Number.POSITIVE_INFINITY) {
      if (part.has(OperationFlag.ROUTED_AT_SEND) && !this.#admits(part, bit)) return;
      // The turns of a fleet take longer than its messages.
      if (part.has(OperationFlag.LARGE)) this.#hooks.devices?.announce(part, agent, nowMs);
      this.#release(part, bit);
    } else {
      part.scheduled++;
      this.#outcomes.mark(part, bit, MARK_PLANNED);
      part.releases.push(releases.schedule(sendAtMs, this.#onRelease, part.slot * BITS + bit));
      part.releaseBits.push(bit);
      this.#hooks.devices?.announce(part, agent, sendAtMs);
    }
  }

  #due(data: number): void {
    // A timer's data is a double, with which V8 would recompile every function that gets the slot or the agent.
    const part = this.#partOf((data / BITS) | 0);
    part.scheduled--;
    this.#send(part, (data % BITS) | 0);
  }

  #send(part: SectorOperation, bit: number): void {
    if (!this.#admits(part, bit)) return;
    const isAbsent = this.#thread.view.registry.presence[part.firstAgent + bit] === ABSENT;
    if (!(isAbsent && this.#awaitDevice(part, bit, true))) this.#release(part, bit);
  }

  /** Whether an agent gets its message now. If not, the part no longer waits for it. */
  #admits(part: SectorOperation, bit: number): boolean {
    const agent = part.firstAgent + bit;
    const { state, presence } = this.#thread.view.registry;
    const isDown =
      isOver(state[agent]) || (presence[agent] === ABSENT && part.offline?.has(bit) === true);
    const isDevice = this.#hooks.devices?.has(agent) === true;
    const isShut = isShutAtSend(this.#thread, this.#payloads, part, agent, isDevice);
    // The agents of a sector that has moved are stopped here and continue on its next node, so they are not skipped.
    const isSkipped = isShut || (isDown && !part.hasLeft);
    if (!isSkipped && !part.hasLeft && this.isOpen(part)) return true;
    if (isSkipped) {
      this.#noteSkipped(part, bit);
      this.#outcomes.journal(part, bit, SKIPPED);
    }
    part.stopWaitingFor(bit);
    this.#settle(part);
    return false;
  }

  #noteSkipped(part: SectorOperation, bit: number): void {
    part.progress.noteSkipped(bit, this.#thread.counters.cycle);
    this.#outcomes.mark(part, bit, MARK_SKIPPED);
    this.#hooks.devices?.onSkipped(part, part.firstAgent + bit);
  }

  #release(part: SectorOperation, bit: number): void {
    this.#arrivalPlanner.released(part, bit, this.#thread.nowMs);
    this.#outcomes.mark(part, bit, MARK_SENT);
    const agent = part.firstAgent + bit;
    if (!this.#isReadyAlready(part, agent)) {
      this.enqueue(part, agent, part.priority);
      return;
    }
    this.#thread.touch();
    part.standing++;
    this.note(part.slot, agent, 1);
  }

  /** Whether the turn before T would begin at once and do nothing, as for a plain action of an idle named agent. */
  #isReadyAlready(part: SectorOperation, agent: number): boolean {
    if (part.action?.prepares !== false || part.known !== undefined) return false;
    const { view, mailboxes, nowMs } = this.#thread;
    const cell = this.#turnRunner.idleCell(agent);
    return (
      cell !== undefined &&
      isNamedRow(view.topology, agent) &&
      mailboxes.depth[agent] === 0 &&
      view.routes.marks[agent] === 0 &&
      nowMs < part.deadlineMs &&
      !isTraced(view.custody.typeOf(part.slot)) &&
      this.#hooks.journal?.hasRoom !== false &&
      this.#hooks.named?.prepareAtOnce(part, cell.state) === true
    );
  }

  /** Puts the operation into an agent's mailbox. */
  enqueue(part: SectorOperation, agent: number, priority: number): void {
    const { mailboxes, runQueue } = this.#thread;
    mailboxes.push(agent, priority, part.slot, 0);
    runQueue.noteMessage(agent, part.arrivalMs > 0 ? WorkClass.TIMED : WorkClass.BACKGROUND);
    if (this.#hooks.named !== undefined) this.#reportIfBusy(part.slot, agent);
    part.standing++;
    if (!this.#turnRunner.isBusy(agent)) runQueue.push(agent);
  }

  #reportIfBusy(slot: number, agent: number): void {
    const { queueDepth, currentSinceMs } = this.#thread.view.registry;
    if (queueDepth[agent] > 1 || currentSinceMs[agent] > 0) this.#hooks.named?.onBusy(agent, slot);
  }

  /** The part in `slot`; undefined when it is over. */
  partIn(slot: number): SectorOperation | undefined {
    return this.#last?.slot === slot ? this.#last : this.#parts.get(slot);
  }

  has(slot: number): boolean {
    return this.#parts.has(slot);
  }

  /** Whether an unfinished operation includes the agent. */
  isAddressed(agent: number): boolean {
    for (const part of this.#parts.values()) {
      const bit = agent - part.firstAgent;
      if (bit >= 0 && bit < part.agents && part.addresses(bit)) return true;
    }
    return false;
  }

  /** See {@link SectorOperation.isImmediate}. The fast path does not look for an abort. */
  isPlain(slot: number): boolean {
    const part = this.#partOf(slot);
    return (
      part.isImmediate &&
      !part.has(OperationFlag.JOURNALED) &&
      !this.#thread.view.gates.wasAborted(part)
    );
  }

  isActing(slot: number, agent: number): boolean {
    const part = this.#partOf(slot);
    return part.isActing(agent - part.firstAgent);
  }

  holdOf(cell: AgentCell): number {
    const part = cell.slot === 0 ? undefined : this.partIn(cell.slot);
    if (part?.isAhead !== true || !part.isActing(cell.self - part.firstAgent)) return NO_HOLD;
    return part.hold;
  }

  mayAct(slot: number, agent: number): boolean {
    const part = this.#partOf(slot);
    const bit = agent - part.firstAgent;
    return part.isHolding(bit) && this.#heldActs.mayBegin(part, bit);
  }

  envelopeOf(slot: number, agent: number): SectorOperationEnvelope {
    const part = this.#partOf(slot);
    const isActing = part.isActing(agent - part.firstAgent);
    return new SectorOperationEnvelope(this.#thread, this.#payloads, part, agent, isActing);
  }

  /** See {@link PendingActs.lostMs}. */
  lostMs(part: SectorOperation): number {
    return this.#heldActs.lostMs(part);
  }

  /** The part's message. Throws if it is corrupted, or the operation has ended. */
  payloadOf(part: SectorOperation): unknown {
    return this.#payloads.messageAt(this.#thread.view.custody.words, part.slot + SLOT_FRAME);
  }

  isReadOnly(slot: number): boolean {
    return this.#partOf(slot).has(OperationFlag.LOOKS);
  }

  isJournaled(slot: number): boolean {
    return this.#partOf(slot).has(OperationFlag.JOURNALED);
  }

  respond(slot: number, agent: number, result: Result): void {
    const respondent = this.respondentOf(slot, agent, result);
    if (respondent < 0) return;
    const value = result.state === -1 ? result.conflict : result.value;
    this.#outbox.posts.respond(respondent, this.#partOf(slot).operation, result.state, value);
  }

  /** The agent in whose name {@link respond} sends this result; −1 when it is not sent. */
  respondentOf(slot: number, agent: number, result: Result): number {
    const part = this.#partOf(slot);
    const bit = agent - part.firstAgent;
    const whose = part.hedgeOf(bit)?.straggler ?? bit;
    const isActing = part.isActing(bit);
    // Only the first outcome counts, and never the conflict of a hedging agent.
    if (!part.waitsFor(whose) && !isActing) return -1;
    if (result.state === -1) return whose === bit ? agent : -1;
    // A named agent that holds runs its action at T, so its answer is that of `act`.
    const answersInAct = part.holds && isNamedRow(this.#thread.view.topology, agent);
    return part.has(OperationFlag.ANSWERS) && isActing === answersInAct
      ? part.firstAgent + whose
      : -1;
  }

  isHedge(slot: number, agent: number): boolean {
    const part = this.#parts.get(slot);
    return part?.hedges.has(agent - part.firstAgent) === true;
  }

  /** True if no turn is needed: its work was done elsewhere, it was aborted, or it is an `act` that has lapsed after T. */
  isKnown(slot: number, agent: number): boolean {
    const part = this.#partOf(slot);
    const bit = agent - part.firstAgent;
    const isActing = part.isActing(bit);
    const hedge = part.hedgeOf(bit);
    const isInVain = hedge !== undefined && !part.waitsFor(hedge.straggler);
    const isDropped = isActing
      ? isInVain || !this.isOpen(part) || this.#heldActs.hasLapsed(part)
      : part.isWithdrawn || this.#abortedCalls.drops(part, agent);
    if (isDropped) {
      this.skip(slot, agent);
      return true;
    }
    if (isActing && this.#heldActs.lacksLease) {
      if (hedge === undefined) this.#awaitLease(part, bit);
      else this.skip(slot, agent);
      return true;
    }
    if (hedge !== undefined) return false;
    if (isActing) {
      if (part.known?.hasActed(bit) !== true) return false;
      part.holding--;
      this.#outcomes.acted(part, bit);
    } else if (!part.waitsFor(bit) || !this.#recall(part, bit)) {
      // The agent still has to be asked, or a hedging agent has done its work in this attempt.
      return false;
    }
    part.standing--;
    this.#settle(part);
    return true;
  }

  /** Takes back an `act` turn, and queues it again if the node's lease is renewed within the window. */
  #awaitLease(part: SectorOperation, bit: number): void {
    part.standing--;
    this.#heldActs.awaitLease(part, bit, (each) => {
      if (part.closed) {
        part.holding--;
        part.leaveOut(each);
      } else this.#act(part, each);
      this.#settle(part);
    });
  }

  /** Settles a pending agent with its outcome from another attempt; false if there is none. */
  #recall(part: SectorOperation, bit: number): boolean {
    const { known } = part;
    const trinary = known?.trinary(bit) ?? 0;
    if (trinary === 0) return false;
    // Read it first: settling records the agent as merely READY again.
    const hasActed = known?.hasActed(bit) === true;
    this.#settleAs(part, bit, trinary);
    if (hasActed) this.#outcomes.acted(part, bit);
    else if (trinary === 1 && part.holds) this.#hold(part, bit);
    return true;
  }

  note(slot: number, agent: number, trinary: number): void {
    const part = this.#partOf(slot);
    const bit = agent - part.firstAgent;
    const { nowMs } = this.#thread;
    this.#noteIfUnstored(part, agent);
    part.standing--;
    const hedge = part.hedgeOf(bit);
    if (hedge !== undefined) {
      this.#onHedgeAnswer(part, bit, hedge, trinary);
      return;
    }
    if (part.progress.isDone(bit) && !part.isHolding(bit)) {
      // A hedging agent was faster.
      this.#settle(part);
      return;
    }
    if (part.isHolding(bit)) {
      if (part.closed) part.late = true;
      part.holding--;
      if (trinary === 1) {
        this.#outcomes.acted(part, bit, this.#heldActs.reportOf(agent) ?? this.batch.actedMs);
      } else {
        this.#outcomes.done(part, bit, trinary);
        this.#outcomes.journal(part, bit, trinary);
      }
    } else {
      this.#done(part, bit, trinary);
      if (trinary !== 0) this.#arrivalPlanner.arrived(part, bit, nowMs);
      this.#outcomes.journal(part, bit, trinary === 1 && part.holds ? HELD : trinary);
      if (trinary === 1 && part.holds) this.#hold(part, bit, this.#heldActs.reportOf(agent));
    }
    this.#settle(part);
  }

  /** The fast path of {@link respond} and {@link note}: an agent of an immediate operation is READY, without a value. */
  noteReady(slot: number, agent: number): void {
    const part = this.#partOf(slot);
    const bit = agent - part.firstAgent;
    if (part.has(OperationFlag.ANSWERS))
      this.#outbox.posts.respond(agent, part.operation, 1, undefined);
    this.#noteIfUnstored(part, agent);
    part.standing--;
    this.#settleAs(part, bit, 1);
    this.#settle(part);
  }

  /** Makes the result wait for the disk, as that of a journaled operation does. Named agents wait by themselves. */
  #noteIfUnstored(part: SectorOperation, agent: number): void {
    const { journal } = this.#hooks;
    if (journal?.flush?.isAheadOfDisk(agent) !== true || part.has(OperationFlag.JOURNALED)) return;
    if (!isNamedRow(this.#thread.view.topology, agent)) journal.noteShown();
  }

  /** A hedged turn has ended. Only READY counts, and only once its `act` is done too. */
  #onHedgeAnswer(part: SectorOperation, peer: number, hedge: Hedge, trinary: number): void {
    const { straggler } = hedge;
    const counts = trinary === 1 && part.waitsFor(straggler);
    const reportedMs = this.#heldActs.reportOf(part.firstAgent + peer);
    if (counts && reportedMs === undefined && this.#hedges.act(part, peer, hedge)) return;
    part.hedges.delete(peer);
    if (counts) {
      this.#settleAs(part, straggler, 1);
      // The straggler itself has nothing to act on.
      if (part.holds) this.#outcomes.acted(part, straggler, reportedMs);
    }
    this.#settle(part);
  }

  /** Settles an agent without learning from it: there is no T, or a hedging agent or another attempt did the work. */
  #settleAs(part: SectorOperation, bit: number, trinary: number): void {
    this.#done(part, bit, trinary);
    part.row(bit, ROW_READY_ERROR, this.#thread.nowMs - (part.arrivalMs || part.createdMs));
    this.#outcomes.journal(part, bit, trinary === 1 && part.holds ? HELD : trinary);
  }

  /** Records an agent's outcome, whether on time or late. */
  #done(part: SectorOperation, bit: number, trinary: number): void {
    if (part.closed) part.late = true;
    else if (part.isOverdue) part.leaveOut(bit);
    this.#outcomes.done(part, bit, trinary);
    part.stopWaitingFor(bit);
  }

  refuse(slot: number, agent: number, error: unknown): void {
    if (!(error instanceof HashMismatchError)) {
      this.note(slot, agent, 0);
      return;
    }
    const { expected, received } = error;
    this.#conflict(this.#partOf(slot), agent, { type: "HASH_MISMATCH", expected, received });
  }

  #conflict(part: SectorOperation, agent: number, conflict: ConflictDetail): void {
    this.#thread.counters.counts[Count.CONFLICTS]++;
    this.#hooks.conflicts.note(agent, part.slot, conflict);
    this.respond(part.slot, agent, { state: -1, conflict });
    this.note(part.slot, agent, -1);
  }

  /** `reportedMs` is what `receive` gave to `ctx.remote.actedAt`. */
  #hold(part: SectorOperation, bit: number, reportedMs?: number): void {
    if (reportedMs !== undefined) {
      part.actReports ??= new Map();
      part.actReports.set(bit, reportedMs);
    }
    part.holding++;
    // Use the flag, not the clock: if T has passed but its timer has not fired, the timer will run this act.
    if (part.arrived) this.#act(part, bit);
    else if (part.has(OperationFlag.LARGE)) this.#heldActs.prepare(part, bit);
  }

  /** T has come for an agent that is READY. */
  #act(part: SectorOperation, bit: number): void {
    const agent = part.firstAgent + bit;
    const { view } = this.#thread;
    const reportedMs = part.actReports?.get(bit);
    // Do not act if aborted, or if the agent takes no more turns and would keep the operation open forever.
    const isInVain = !this.isOpen(part) || isOver(view.registry.state[agent]);
    const acts = reportedMs === undefined && this.#heldActs.has(agent);
    if (acts && !isInVain) {
      // It was READY too late for the final report, and its act will be dropped.
      if (part.closed) part.leaveOut(bit);
      this.enqueue(part, agent, 3);
      return;
    }
    part.holding--;
    if (!isInVain) this.#outcomes.acted(part, bit, reportedMs);
    else if (acts) part.leaveOut(bit);
  }

  /** At T: holding agents act, and the sector reports its progress to main. */
  #arrive(slot: number): void {
    const part = this.#partOf(slot);
    const { releases } = this.#thread;
    // The acts of the sectors before this one have taken time, which its own acts must be charged with.
    const nowMs = this.#thread.refreshClock();
    if (this.#gates.takeWallStep(part)) {
      part.arrivalTimer = releases.schedule(nowMs + MOVE_MS, this.#onArrival, slot);
      return;
    }
    this.#skipAbsent(part);
    const laterMs = part.arrivalMs + DEVICE_ACTS_MS;
    if (
      part.holding > 0 &&
      part.devices === part.holding &&
      nowMs < laterMs &&
      laterMs < part.deadlineMs
    ) {
      part.devices = 0;
      part.arrivalTimer = releases.schedule(laterMs, this.#onArrival, slot);
      return;
    }
    part.arrivalTimer = 0;
    part.arrived = true;
    // After a stall, the early report may not have been sent yet.
    if (part.reportTimer !== 0) this.#thread.wheel.cancel(part.reportTimer);
    part.reportTimer = 0;
    if (part.has(OperationFlag.HEDGE)) this.#hedges.begin(part);
    const agents = part.holdingAgents();
    if (part.actReports !== undefined || this.#hooks.devices !== undefined)
      this.#actRemote(part, agents);
    this.batch.add(part, agents);
  }

  /** Takes the agents whose remote systems act by themselves out of the bitmap `agents`. They only await a report. */
  #actRemote(part: SectorOperation, agents: Int32Array): void {
    for (let bit = part.nextBit(0); bit < part.agents; bit = part.nextBit(bit + 1)) {
      const mask = 1 << (bit & 31);
      if ((agents[bit >>> 5] & mask) === 0) continue;
      if (!part.actReports?.has(bit) && !this.#hooks.devices?.has(part.firstAgent + bit)) continue;
      agents[bit >>> 5] &= ~mask;
      this.#act(part, bit);
    }
  }

  /** The part's message, if the checks of an `act` turn would pass now for any idle agent. */
  #batchMessage(part: SectorOperation): unknown {
    const { view, nowMs } = this.#thread;
    const mayAct =
      !part.closed &&
      !part.leavesOut &&
      !this.#heldActs.lacksLease &&
      this.isOpen(part) &&
      nowMs + this.#heldActs.lostMs(part) < this.#heldActs.endMs(part) &&
      !isTraced(view.custody.typeOf(part.slot)) &&
      this.#hooks.journal?.hasRoom !== false;
    try {
      return mayAct ? this.payloadOf(part) : NO_MESSAGE;
    } catch {
      // The turns report a payload that is gone.
      return NO_MESSAGE;
    }
  }

  #afterArrival(part: SectorOperation): void {
    this.#settle(part);
    this.#report(part);
  }

  #reportEarly(part: SectorOperation): void {
    part.reportTimer = 0;
    this.#reports.send(part, 0);
  }

  /**
   * Reports the progress after T, and again at doubling intervals. About as many agents are READY by T as a quorum
   * needs, so it is often reached just after T, long before the last straggler lets the part close.
   */
  #report(part: SectorOperation): void {
    part.reportTimer = 0;
    if (part.closed) return;
    this.#reports.send(part, 0);
    const { nowMs, wheel } = this.#thread;
    const waitMs = Math.max(FOLLOW_UP_MS, nowMs - part.arrivalMs);
    part.reportTimer = wheel.schedule(nowMs + waitMs, this.#onFollowUp, part.slot);
  }

  skip(slot: number, agent: number, goesOn = false, queuedMs = 0): void {
    const part = this.#partOf(slot);
    const bit = agent - part.firstAgent;
    part.standing--;
    const isDone = part.progress.isDone(bit) && !part.isHolding(bit);
    if (part.hedges.delete(bit) || isDone || goesOn) {
      this.#settle(part);
      return;
    }
    if (part.isHolding(bit)) {
      part.holding--;
      this.#heldActs.leaveOut(part, bit);
    } else {
      part.stopWaitingFor(bit);
      this.#arrivalPlanner.gaveUp(part, bit, queuedMs);
    }
    this.#settle(part);
  }

  /** The sector moves to another node, which continues from this node's reports of its parts. */
  leave(sector: number): void {
    this.#leave((part) => part.sector === sector);
  }

  leaveToJournal(): void {
    this.#leave((part) => part.has(OperationFlag.JOURNALED));
  }

  #leave(isLeft: (part: SectorOperation) => boolean): void {
    for (const part of this.#parts.values()) {
      if (part.closed || !isLeft(part)) continue;
      part.hasLeft = true;
      part.holding = 0;
      this.#cancelSends(part);
      this.#close(part);
    }
  }

  /** The operation's close time: the sector sends its final report, and unfinished agents are TRANSIT. */
  onTimer(slot: number): void {
    const part = this.#parts.get(slot);
    if (part === undefined) return;
    part.closeTimer = 0;
    if (part.closed) return;
    const { nowMs } = this.#thread;
    const reportsDueMs = this.#heldActs.queuedReportsDueMs(part);
    if (reportsDueMs > nowMs) {
      this.#reports.send(part, ReportFlag.QUEUED);
      this.#closeLater(part, Math.min(reportsDueMs, nowMs + QUEUED_REPORTS_MS));
    } else if (this.#heldActs.areDue(part)) this.#closeLater(part, this.#heldActs.endMs(part));
    else if (part.abortWaits < ABORT_WAITS_MS.length && this.#heldActs.areRunning(part)) {
      // A running act counts as READY, which would be false for one that is about to give up.
      this.#closeLater(part, this.#thread.refreshClock() + ABORT_WAITS_MS[part.abortWaits++]);
    } else this.#close(part);
  }

  #closeLater(part: SectorOperation, atMs: number): void {
    part.isOverdue = true;
    part.closeTimer = this.#thread.wheel.schedule(atMs, this, part.slot);
  }

  /** Cancels a part that was aborted before T. Running turns finish, but their outcomes are ignored. */
  #cancel(part: SectorOperation): void {
    this.#cancelSends(part);
    part.holding = 0;
    part.arrived = true;
    part.hasLeft = true;
    if (part.closed) this.#settle(part);
    else this.#close(part);
  }

  #cancelSends(part: SectorOperation): void {
    for (const timer of part.releases) this.#thread.releases.cancel(timer);
    part.scheduled = 0;
  }

  /** Closes a cancelled part. Its final report has as READY only the agents for which that comes too late. */
  #withdraw(part: SectorOperation): void {
    part.isWithdrawn = true;
    if (part.arrived) {
      if (!part.closed) this.#close(part);
      return;
    }
    this.#heldActs.giveUp(part);
    this.#cancel(part);
  }

  #partOf(slot: number): SectorOperation {
    if (this.#last?.slot === slot) return this.#last;
    this.#last = this.#parts.get(slot) as SectorOperation;
    return this.#last;
  }

  #settle(part: SectorOperation): void {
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
    if (!part.hasLeft) this.#skipAbsent(part);
    part.closed = true;
    this.#postponed.close(part);
    this.#hooks.devices?.onClosed(part);
    const { wheel } = this.#thread;
    this.#arrivalPlanner.closed(part);
    if (part.holding > 0 || part.heldBack !== undefined) this.#heldActs.giveUp(part);
    if (part.closeTimer !== 0) wheel.cancel(part.closeTimer);
    if (part.reportTimer !== 0) wheel.cancel(part.reportTimer);
    part.closeTimer = part.reportTimer = 0;
    this.#reports.send(part, part.hasLeft && !part.isWithdrawn ? 0 : ReportFlag.FINAL);
    if (part.over) this.#end(part);
  }

  #end(part: SectorOperation): void {
    if (!this.#parts.delete(part.slot)) return;
    if (part.isAhead) this.#thread.partsAhead--;
    this.#hedges.end(part);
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
    if (this.#parts.size === 0) this.#payloads.forget();
  }
}
