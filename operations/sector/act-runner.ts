import type { CellTable } from "../../actors/cell/cell-table.ts";
import type { Hooks } from "../../actors/hooks.ts";
import type { Rehearsal } from "../../actors/rehearsal/rehearsal.ts";
import { RehearsalSchedule } from "../../actors/rehearsal/rehearsal-schedule.ts";
import { isTraced } from "../../actors/sending/spans.ts";
import type { ThreadContext } from "../../actors/thread/context.ts";
import type { TimerTarget } from "../../actors/thread/timer-wheel.ts";
import type { TurnRunner } from "../../actors/turns/turn-runner.ts";
import { isOver } from "../../base/coordination/registry/agent-state.ts";
import { CONTROL_ARRIVAL_F64 } from "../../mailbox/layout.ts";
import { OperationFlag } from "../../mailbox/operation-frame.ts";
import { ActBatch, NO_MESSAGE } from "./act-batch.ts";
import type { HedgedRequests } from "./hedged-requests.ts";
import type { OpenParts } from "./open-parts.ts";
import type { OperationGates } from "./operation-gates.ts";
import type { OutcomeRecorder } from "./outcome-recorder.ts";
import type { PendingActs } from "./pending-acts.ts";
import type { SectorOperation } from "./sector-operation.ts";

/** How long after T the turns begin that only wait for devices' reports, ms. Devices on this machine need the CPU at T. */
const DEVICE_ACTS_MS = 15;
/** Time that main gets to move T, if the wall clock was set back just before it, ms. */
const MOVE_MS = 250;

/** The collaborators of {@link ActRunner}. */
export interface ActRunnerParts {
  readonly thread: ThreadContext;
  readonly hooks: Pick<Hooks, "cycle" | "devices" | "journal">;
  readonly cells: CellTable;
  readonly hedges: HedgedRequests;
  readonly gates: OperationGates;
  readonly pendingActs: PendingActs;
  readonly outcomes: OutcomeRecorder;
  readonly parts: OpenParts;
  readonly turnRunner: TurnRunner;
  readonly rehearsal: Rehearsal;
}

/** Keeps READY agents waiting until T, and then has them act: the idle ones in a batch, the others through their mailboxes. */
export class ActRunner {
  readonly #thread: ThreadContext;
  readonly #hooks: Pick<Hooks, "cycle" | "devices" | "journal">;
  readonly #hedges: HedgedRequests;
  readonly #gates: OperationGates;
  readonly #pendingActs: PendingActs;
  readonly #outcomes: OutcomeRecorder;
  readonly #parts: OpenParts;
  /** Runs the acts at T. */
  readonly batch: ActBatch;
  readonly #rehearsal: Rehearsal;
  readonly #beforeActs: RehearsalSchedule;
  readonly #beforeEffects: RehearsalSchedule;
  readonly #onArrival: TimerTarget = { onTimer: (slot) => this.#arrive(slot | 0) };

  constructor(parts: ActRunnerParts) {
    this.#thread = parts.thread;
    this.#hooks = parts.hooks;
    this.#hedges = parts.hedges;
    this.#gates = parts.gates;
    this.#pendingActs = parts.pendingActs;
    this.#outcomes = parts.outcomes;
    this.#parts = parts.parts;
    this.batch = new ActBatch({
      ...parts,
      messageOf: (part) => this.#batchMessage(part),
      actLater: (part, bit) => this.act(part, bit),
      onDone: (part) => this.#afterArrival(part),
    });
    this.#rehearsal = parts.rehearsal;
    this.#beforeActs = new RehearsalSchedule(parts.thread, () => this.#nextTMs());
    this.#beforeEffects = new RehearsalSchedule(parts.thread, () => this.#nextTMs());
  }

  /** Sets the timers for the part's T. */
  setArrivalTimers(part: SectorOperation): void {
    const { releases, nowMs, view } = this.#thread;
    const knownMs = view.controlDoubles[CONTROL_ARRIVAL_F64];
    if (knownMs < nowMs || part.arrivalMs < knownMs)
      view.controlDoubles[CONTROL_ARRIVAL_F64] = part.arrivalMs;
    part.arrivalTimer = releases.schedule(part.arrivalMs, this.#onArrival, part.slot);
    this.#parts.setEarlyReportTimer(part);
    if (part.has(OperationFlag.LARGE)) this.#scheduleRehearsals(part);
  }

  #scheduleRehearsals(part: SectorOperation): void {
    const { arrivalMs, effectsMs, slot } = part;
    this.#beforeActs.before(arrivalMs, 0, (untilMs) => {
      const waits = !part.arrived && this.#parts.partIn(slot) === part && this.batch.isIdle;
      const message = waits ? this.#batchMessage(part) : NO_MESSAGE;
      if (message === NO_MESSAGE) return false;
      // The acts of such a part need not be punctual, but their effects must be.
      const mayAct = effectsMs === arrivalMs || this.#rehearsal.effects(untilMs);
      return mayAct && this.#rehearsal.acts(slot, message, untilMs);
    });
    if (effectsMs > arrivalMs)
      this.#beforeEffects.before(effectsMs, arrivalMs, (untilMs) =>
        this.#rehearsal.effects(untilMs),
      );
  }

  #nextTMs(): number {
    let nextMs = Number.POSITIVE_INFINITY;
    for (const { arrivalTimer, arrivalMs, effectsMs } of this.#parts.all)
      if (arrivalTimer !== 0) nextMs = Math.min(nextMs, arrivalMs);
      else if (effectsMs > this.#thread.nowMs) nextMs = Math.min(nextMs, effectsMs);
    return nextMs;
  }

  /** See {@link PendingActs.lostMs}. */
  lostMs(part: SectorOperation): number {
    return this.#pendingActs.lostMs(part);
  }

  /** An agent is READY, and acts at T. `reportedMs` is what `receive` gave to `ctx.remote.actedAt`. */
  awaitT(part: SectorOperation, bit: number, reportedMs?: number): void {
    if (reportedMs !== undefined) {
      part.actReports ??= new Map();
      part.actReports.set(bit, reportedMs);
    }
    part.holding++;
    // Use the flag, not the clock: if T has passed but its timer has not fired, the timer will run this act.
    if (part.arrived) this.act(part, bit);
    else if (part.has(OperationFlag.LARGE)) this.#pendingActs.prepare(part, bit);
  }

  /** T has come for an agent that is READY. */
  act(part: SectorOperation, bit: number): void {
    const agent = part.firstAgent + bit;
    const { view } = this.#thread;
    const reportedMs = part.actReports?.get(bit);
    // Do not act if aborted, or if the agent takes no more turns and would keep the operation open forever.
    const isInVain = !this.#gates.isOpen(part) || isOver(view.registry.state[agent]);
    const acts = reportedMs === undefined && this.#pendingActs.has(agent);
    if (acts && !isInVain) {
      // It was READY too late for the final report, and its act will be dropped.
      if (part.closed) part.leaveOut(bit);
      this.#parts.enqueue(part, agent, 3);
      return;
    }
    part.holding--;
    if (!isInVain) this.#outcomes.acted(part, bit, reportedMs);
    else if (acts) part.leaveOut(bit);
  }

  /** At T: holding agents act, and the sector reports its progress to main. */
  #arrive(slot: number): void {
    const part = this.#parts.partOf(slot);
    const { releases } = this.#thread;
    // The acts of the sectors before this one have taken time, which its own acts must be charged with.
    const nowMs = this.#thread.refreshClock();
    if (this.#gates.takeStepBack(part)) {
      part.arrivalTimer = releases.schedule(nowMs + MOVE_MS, this.#onArrival, slot);
      return;
    }
    this.#parts.skipAbsent(part);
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
      this.act(part, bit);
    }
  }

  /** The part's message, if the checks of an `act` turn would pass now for any idle agent. */
  #batchMessage(part: SectorOperation): unknown {
    const { view, nowMs } = this.#thread;
    const mayAct =
      !part.closed &&
      !part.leavesOut &&
      !this.#pendingActs.lacksLease &&
      this.#gates.isOpen(part) &&
      nowMs + this.#pendingActs.lostMs(part) < this.#pendingActs.endMs(part) &&
      !isTraced(view.custody.typeOf(part.slot)) &&
      this.#hooks.journal?.hasRoom !== false;
    try {
      return mayAct ? this.#parts.payloadOf(part) : NO_MESSAGE;
    } catch {
      // The turns report a payload that is gone.
      return NO_MESSAGE;
    }
  }

  #afterArrival(part: SectorOperation): void {
    this.#parts.settle(part);
    this.#parts.report(part);
  }
}
