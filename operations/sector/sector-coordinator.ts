import type { Hooks, PartIntake, Probes } from "../../actors/hooks.ts";
import type { Rehearsal } from "../../actors/rehearsal/rehearsal.ts";
import type { Outbox } from "../../actors/sending/outbox.ts";
import type { SendDeduplicator } from "../../actors/sending/send-deduplicator.ts";
import type { ThreadContext } from "../../actors/thread/context.ts";
import { OperationFlag } from "../../mailbox/operation-frame.ts";
import { AbortedCalls } from "./aborted-calls.ts";
import { ActRunner } from "./act-runner.ts";
import type { ArrivalPlanner, ArrivalPlannerParts } from "./arrival-planner.ts";
import { HedgedRequests } from "./hedged-requests.ts";
import { OpenParts } from "./open-parts.ts";
import { OperationGates } from "./operation-gates.ts";
import { OperationSlots } from "./operation-slots.ts";
import { OutcomeRecorder } from "./outcome-recorder.ts";
import { PartSender } from "./part-sender.ts";
import { PartTurns } from "./part-turns.ts";
import { PendingActs } from "./pending-acts.ts";
import { PostponedParts } from "./postponed-parts.ts";
import { SectorOperation } from "./sector-operation.ts";
import { SectorReports } from "./sector-reports.ts";

/** The collaborators of {@link SectorCoordinator}. */
export interface SectorCoordinatorParts
  extends Pick<ArrivalPlannerParts, "thread" | "cells" | "payloads" | "turnRunner"> {
  readonly hooks: Pick<Hooks, "conflicts" | "cycle" | "devices" | "journal" | "named" | "roles">;
  readonly deduplicator: SendDeduplicator;
  readonly outbox: Outbox;
  readonly arrivalPlanner: ArrivalPlanner;
  readonly probes: Probes;
  readonly rehearsal: Rehearsal;
}

/**
 * The sector coordinators of this thread, which run each sector's part of an operation. One copy of the frame stays in
 * custody until the last agent is done. Each agent is planned from its own row, and gets a reference to the frame in
 * its mailbox at its own send time. Bitmaps (`sector-progress.ts`) track which agents are done.
 *
 * frame ─▶ gate open? ─▶ plan ─▶ release ─▶ turn ─▶ READY ─▶ wait for T ─▶ act ─▶ report
 */
export class SectorCoordinator implements PartIntake {
  /** The custody slots of the parts. */
  readonly slots: OperationSlots;
  readonly parts: OpenParts;
  readonly sender: PartSender;
  readonly turns: PartTurns;
  readonly acts: ActRunner;
  readonly #thread: ThreadContext;
  readonly #hooks: Pick<Hooks, "devices">;
  readonly #arrivalPlanner: ArrivalPlanner;
  readonly #gates: OperationGates;
  readonly #abortedCalls: AbortedCalls;
  readonly #pendingActs: PendingActs;
  readonly #postponed: PostponedParts;

  constructor(given: SectorCoordinatorParts) {
    const { thread, hooks, cells, outbox } = given;
    const shared = {
      ...given,
      reports: new SectorReports(thread, hooks, outbox),
      gates: new OperationGates(thread),
      abortedCalls: new AbortedCalls(thread, cells, hooks),
      pendingActs: new PendingActs(thread, cells, hooks),
      outcomes: new OutcomeRecorder(thread, hooks),
      postponed: new PostponedParts(thread, (part) => this.#resume(part)),
    };
    const parts = new OpenParts(shared);
    const hedges = new HedgedRequests({ ...shared, parts });
    const acts = new ActRunner({ ...shared, parts, hedges });
    const turns = new PartTurns({ ...shared, parts, hedges, acts });
    this.slots = new OperationSlots(thread);
    this.parts = parts;
    this.sender = new PartSender({ ...shared, parts, acts, turns });
    this.turns = turns;
    this.acts = acts;
    this.#thread = thread;
    this.#hooks = hooks;
    this.#arrivalPlanner = given.arrivalPlanner;
    this.#gates = shared.gates;
    this.#abortedCalls = shared.abortedCalls;
    this.#pendingActs = shared.pendingActs;
    this.#postponed = shared.postponed;
  }

  begin(slot: number): void {
    const part = new SectorOperation(this.#thread.view, slot);
    const times = this.#gates.movedTimes(part);
    if (times !== undefined) part.moveTo(times);
    part.takenMs = this.#thread.refreshClock();
    this.parts.add(part);
    if (!this.#gates.confirm(part)) this.#start(part);
  }

  leaveToJournal(): void {
    this.parts.leave((part) => part.has(OperationFlag.JOURNALED));
  }

  /** The sector moves to another node, which continues from this node's reports of its parts. */
  leave(sector: number): void {
    this.parts.leave((part) => part.sector === sector);
  }

  /** Starts parts whose gate has opened, ends those whose gate will not, and applies aborts and moves of T. */
  passGates(): number {
    if (!this.hasGateUpdates) return 0;
    const passed = this.#gates.passed();
    for (const part of passed) if (this.parts.partIn(part.slot) === part) this.#start(part);
    const changeable = this.#gates.changeable(this.parts.all);
    // After `changeable`, which marks the changes as seen.
    this.#abortedCalls.abortOpenTurns(this.parts.all);
    for (const part of changeable) {
      if (this.#gates.isWithdrawn(part)) this.parts.withdraw(part);
      else if (this.#gates.isCancelled(part)) this.parts.cancel(part);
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
    this.sender.moveSends(part);
    wheel.cancel(part.closeTimer);
    wheel.cancel(part.reportTimer);
    part.reportTimer = 0;
    this.parts.setCloseTimer(part);
    if (releases.cancel(part.arrivalTimer)) this.acts.setArrivalTimers(part);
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
    const planningMs = this.#gates.isOpen(part) ? this.#arrivalPlanner.planningMs(part) : 0;
    if (planningMs > 0) {
      part.plannedMs ||= startMs;
      this.#postponed.postpone(part, planningMs);
      return;
    }
    part.allocateRows();
    part.isAhead = part.aheadMs > 0;
    if (part.isAhead) this.#thread.partsAhead++;
    if (this.#gates.isOpen(part)) {
      // Keep the part open, or an agent that is refused at once would end it before the others are planned.
      part.open++;
      if (part.arrivalMs > 0) this.#arrivalPlanner.beginPart(part);
      if (part.isImmediate && !part.hasLeft && part.progress.isEmpty) this.sender.takeAll(part);
      else this.sender.takeEach(part);
      part.open--;
      if (part.arrivalMs > 0) this.acts.setArrivalTimers(part);
    } else {
      part.open = 0;
      // A dead worker may have left agents that are READY.
      this.#pendingActs.giveUp(part);
    }
    const endMs = this.#thread.refreshClock();
    part.plannedMs ||= endMs;
    part.meter?.planned(part, endMs - startMs);
    this.parts.settle(part);
  }

  /** Continues with a part that was postponed. */
  #resume(part: SectorOperation): void {
    if (part.stillBehind === undefined) {
      this.#start(part);
      return;
    }
    part.open++;
    if (this.#gates.isOpen(part)) this.sender.takeEach(part);
    part.open--;
    this.parts.settle(part);
  }
}
