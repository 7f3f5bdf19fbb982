import type { OperationEnvelope } from "../../actors/context.ts";
import type { ConflictDetail, Result } from "../../actors/result.ts";
import { isOver } from "../../coordination/agent-state.ts";
import { MARK_PLANNED, MARK_SENT, MARK_SKIPPED } from "../../coordination/operation-mark.ts";
import { SKIP_MARKS } from "../../coordination/routes.ts";
import { HELD } from "../../mailbox/journal-entry.ts";
import { Count } from "../../mailbox/layout.ts";
import { OperationFlag, ReportFlag, ROW_READY_ERROR } from "../../mailbox/operation-frame.ts";
import { Attempts } from "./attempts.ts";
import type { Dispatcher } from "./dispatcher.ts";
import { HeldActs } from "./held-acts.ts";
import { PartEnvelope } from "./operation-envelope.ts";
import { Part, type StandIn } from "./part.ts";
import { PartGates } from "./part-gates.ts";
import { PartSlots } from "./part-slots.ts";
import { SectorReports } from "./sector-reports.ts";
import { HashMismatchError } from "./shared-payloads.ts";
import { StandIns } from "./stand-ins.ts";
import { Standings } from "./standings.ts";
import type { TimerTarget } from "./wheel.ts";

/** A release is scheduled under its slot times this, plus its agent's bit. */
const BITS = 2 ** 24;

/**
 * Operations at the sectors of this thread: what their coordinators do. The frame stays in custody, once,
 * until the last agent is done; agents are planned from their own rows, each gets a reference to it in its
 * mailbox at its own time, and the coordinator's bitmaps (`sector-coordinator.ts`) tell who is done.
 *
 *   frame ─▶ gate open? ─▶ plan ─▶ release ─▶ turn ─▶ READY ─▶ hold until T ─▶ act ─▶ report
 */
export class Operations implements TimerTarget {
  readonly #dispatcher: Dispatcher;
  /** The memory that its parts stand in. */
  readonly slots: PartSlots;
  readonly #reports: SectorReports;
  readonly #standIns: StandIns;
  readonly #gates: PartGates;
  readonly #heldActs: HeldActs;
  readonly #standings: Standings;
  readonly #attempts = new Attempts();
  readonly #parts = new Map<number, Part>();
  #last: Part | undefined;
  readonly #onRelease: TimerTarget = { onTimer: (data) => this.#due(data) };
  readonly #onArrival: TimerTarget = { onTimer: (slot) => this.#arrive(slot) };

  constructor(dispatcher: Dispatcher) {
    this.#dispatcher = dispatcher;
    this.slots = new PartSlots(dispatcher);
    this.#reports = new SectorReports(dispatcher);
    this.#standIns = new StandIns(dispatcher, this);
    this.#gates = new PartGates(dispatcher);
    this.#heldActs = new HeldActs(dispatcher);
    this.#standings = new Standings(dispatcher);
  }

  /** Operations that are not finished at some agent of this thread. */
  get size(): number {
    return this.#parts.size;
  }

  /** Takes the sector's part up: confirms it, and starts it as soon as its gate is open. */
  begin(slot: number): void {
    const { view, wheel } = this.#dispatcher;
    const part = new Part(view, slot);
    part.takenMs = this.#dispatcher.thisMoment();
    this.#attempts.begin(part, this.#parts.values());
    this.#parts.set(slot, part);
    const endMs = part.closeMs || part.deadlineMs;
    if (endMs !== 0) part.closeTimer = wheel.schedule(endMs, this, slot);
    if (!this.#gates.confirm(part)) this.#start(part);
  }

  /** Starts parts whose gate has opened, ends those whose gate will not or that were aborted; returns how many. */
  passGates(): number {
    if (!this.hasNewsFromGates) return 0;
    const passed = this.#gates.passed();
    for (const part of passed) if (this.#parts.get(part.slot) === part) this.#start(part);
    const calledOff = this.#gates.calledOff(this.#parts.values());
    for (const part of calledOff) this.#callOff(part);
    return passed.length + calledOff.length;
  }

  get hasNewsFromGates(): boolean {
    return this.#gates.hasNews;
  }

  /** See {@link PartGates.isOpen}. */
  isOpen(part: Part): boolean {
    return this.#gates.isOpen(part);
  }

  #start(part: Part): void {
    if (this.isOpen(part)) {
      // Whoever is refused at once would end it before the others are planned.
      part.open++;
      for (let bit = 0; bit < part.agents; bit++) if (part.addresses(bit)) this.#take(part, bit);
      part.open--;
      const { releases } = this.#dispatcher;
      if (part.arrivalMs > 0)
        part.arrivalTimer = releases.schedule(part.arrivalMs, this.#onArrival, part.slot);
    } else {
      part.open = 0;
    }
    part.plannedMs = this.#dispatcher.thisMoment();
    this.#settle(part);
  }

  /** Plans one agent's copy, or sends it at once where nothing is to be planned. */
  #take(part: Part, bit: number): void {
    const { view, arrivals, heart, nowMs, releases } = this.#dispatcher;
    const agent = part.firstAgent + bit;
    const { progress } = part;
    // What a dead thread had done, and committed, is not done again.
    if (progress.isDone(bit)) {
      if (part.holds && progress.isHolding(bit)) this.#hold(part, bit);
      return;
    }
    if (progress.isSkipped(bit)) return;
    const state = view.registry.state[agent];
    if (isOver(state)) {
      this.#noteSkipped(part, bit);
      return;
    }
    part.waitFor(bit);
    // It may be busy with something else by now: its outcome is there all the same.
    if (this.#recall(part, bit)) return;
    if (!part.suits(view.registry, agent)) {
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
    if (!arrivals.knows(agent)) heart.probe(agent);
    const sendAtMs = arrivals.plan(part, bit);
    if (sendAtMs === Number.POSITIVE_INFINITY) {
      part.waitNoMoreFor(bit);
      this.#noteSkipped(part, bit);
    } else if (sendAtMs <= nowMs) {
      this.#release(part, bit);
    } else {
      part.scheduled++;
      this.#standings.mark(part, bit, MARK_PLANNED);
      part.releases.push(releases.schedule(sendAtMs, this.#onRelease, part.slot * BITS + bit));
    }
  }

  #due(data: number): void {
    const part = this.#partOf(Math.floor(data / BITS));
    part.scheduled--;
    const bit = data % BITS;
    const { registry, routes } = this.#dispatcher.view;
    const state = registry.state[part.firstAgent + bit];
    // Its circuit has opened, or its keys were revoked, since it was chosen: nothing new goes there.
    const isShut = part.priority < 3 && (routes.marks[part.firstAgent + bit] & SKIP_MARKS) !== 0;
    // The agents of a sector that has left stop here, and go on at its next node.
    if (isShut || (isOver(state) && !part.hasLeft)) this.#noteSkipped(part, bit);
    if (isShut || part.hasLeft || isOver(state) || !this.isOpen(part)) {
      part.waitNoMoreFor(bit);
      this.#settle(part);
      return;
    }
    this.#release(part, bit);
  }

  #noteSkipped(part: Part, bit: number): void {
    part.progress.noteSkipped(bit, this.#dispatcher.ledger.cycle);
    this.#standings.mark(part, bit, MARK_SKIPPED);
  }

  #release(part: Part, bit: number): void {
    this.#dispatcher.arrivals.released(part, bit, this.#dispatcher.nowMs);
    this.#standings.mark(part, bit, MARK_SENT);
    this.enqueue(part, part.firstAgent + bit, part.priority);
  }

  /** Puts the operation into an agent's mailbox. */
  enqueue(part: Part, agent: number, priority: number): void {
    const { mailboxes, runQueue, turns } = this.#dispatcher;
    mailboxes.push(agent, priority, part.slot, 0);
    part.standing++;
    if (!turns.isBusy(agent)) runQueue.push(agent);
  }

  /** The part in `slot`; undefined when it is over. */
  partIn(slot: number): Part | undefined {
    return this.#parts.get(slot);
  }

  /** True when the slot holds an operation of which this thread has a part. */
  has(slot: number): boolean {
    return this.#parts.has(slot);
  }

  /** Whether the agent's turn of the operation is its act: it was READY before. */
  isActing(slot: number, agent: number): boolean {
    const part = this.#partOf(slot);
    return part.isActing(agent - part.firstAgent);
  }

  /** Whether the agent was READY in time and may still act, though no other turn of the operation begins any more. */
  mayAct(slot: number, agent: number): boolean {
    const part = this.#partOf(slot);
    const bit = agent - part.firstAgent;
    return part.isHolding(bit) && this.#heldActs.mayBegin(part, bit);
  }

  /** What the agent is told of the operation that its turn is of. */
  envelopeOf(slot: number, agent: number): OperationEnvelope {
    const part = this.#partOf(slot);
    return new PartEnvelope(this.#dispatcher, part, agent, this.isActing(slot, agent));
  }

  /** Whether its turns only look, so that the agent's state need not be saved. */
  onlyLooks(slot: number): boolean {
    return this.#partOf(slot).has(OperationFlag.LOOKS);
  }

  /** Whether what becomes of it is promised to outlive the process. */
  isJournaled(slot: number): boolean {
    return this.#partOf(slot).has(OperationFlag.JOURNALED);
  }

  /** Tells main what the agent says, where somebody wants to know. Throws when it cannot be encoded. */
  respond(slot: number, agent: number, result: Result): void {
    const respondent = this.respondentOf(slot, agent, result);
    if (respondent < 0) return;
    const value = result.state === -1 ? result.conflict : result.value;
    this.#dispatcher.outbox.respond(respondent, this.#partOf(slot).operation, result.state, value);
  }

  /** The agent in whose name {@link respond} sends this result; −1 when it is not sent. */
  respondentOf(slot: number, agent: number, result: Result): number {
    const part = this.#partOf(slot);
    const bit = agent - part.firstAgent;
    const whose = part.standIns.get(bit)?.straggler ?? bit;
    const isActing = part.isActing(bit);
    // Whoever was first counts, and not what a stand-in finds wrong.
    if (!part.waitsFor(whose) && !isActing) return -1;
    if (result.state === -1) return whose === bit ? agent : -1;
    return part.has(OperationFlag.ANSWERS) && !isActing ? part.firstAgent + whose : -1;
  }

  /** Whether the agent's turn is on behalf of another one. */
  isStandIn(slot: number, agent: number): boolean {
    const part = this.#parts.get(slot);
    return part?.standIns.has(agent - part.firstAgent) === true;
  }

  /** True when there is no turn: what it is for was done elsewhere, or it is to act and was aborted since T. */
  isKnown(slot: number, agent: number): boolean {
    const part = this.#partOf(slot);
    const bit = agent - part.firstAgent;
    const isActing = part.isActing(bit);
    const standIn = part.standIns.get(bit);
    const isInVain = standIn !== undefined && !part.waitsFor(standIn.straggler);
    if (isActing && (isInVain || !this.isOpen(part))) {
      this.skip(slot, agent);
      return true;
    }
    if (standIn !== undefined) return false;
    if (isActing) {
      if (part.known?.hasActed(bit) !== true) return false;
      part.holding--;
      this.#standings.acted(part, bit);
    } else if (!part.waitsFor(bit) || !this.#recall(part, bit)) {
      // To be asked, or a stand-in has done it in this attempt.
      return false;
    }
    part.standing--;
    this.#settle(part);
    return true;
  }

  /** Settles an agent that is waited for as another attempt has left it; false when that does not say how. */
  #recall(part: Part, bit: number): boolean {
    const { known } = part;
    const trinary = known?.trinary(bit) ?? 0;
    if (trinary === 0) return false;
    // Before it is noted anew that it was READY.
    const hasActed = known?.hasActed(bit) === true;
    this.#settleAs(part, bit, trinary);
    if (hasActed) this.#standings.acted(part, bit);
    else if (trinary === 1 && part.holds) this.#hold(part, bit);
    return true;
  }

  /** An agent's turn of the operation in `slot` has ended: +1, −1, or 0 when its handler threw. */
  note(slot: number, agent: number, trinary: number): void {
    const part = this.#partOf(slot);
    const bit = agent - part.firstAgent;
    const { nowMs, arrivals } = this.#dispatcher;
    part.standing--;
    const standIn = part.standIns.get(bit);
    if (standIn !== undefined) {
      this.#stoodIn(part, bit, standIn, trinary);
      return;
    }
    if (part.progress.isDone(bit) && !part.isHolding(bit)) {
      // A stand-in was faster.
      this.#settle(part);
      return;
    }
    if (part.isHolding(bit)) {
      if (part.closed) part.late = true;
      part.holding--;
      if (trinary === 1) {
        this.#standings.acted(part, bit);
      } else {
        this.#standings.done(part, bit, trinary);
        this.#standings.journal(part, bit, trinary);
      }
    } else {
      this.#done(part, bit, trinary);
      if (trinary !== 0) arrivals.arrived(part, bit, nowMs);
      this.#standings.journal(part, bit, trinary === 1 && part.holds ? HELD : trinary);
      if (trinary === 1 && part.holds) this.#hold(part, bit);
    }
    this.#settle(part);
  }

  /** A stand-in's turn has ended; only what it has done counts, when nothing of it is left to do. */
  #stoodIn(part: Part, peer: number, standIn: StandIn, trinary: number): void {
    const { straggler } = standIn;
    const counts = trinary === 1 && part.waitsFor(straggler);
    if (counts && this.#standIns.act(part, peer, standIn)) return;
    part.standIns.delete(peer);
    if (counts) {
      this.#settleAs(part, straggler, 1);
      // The straggler itself has nothing to act on.
      if (part.holds) this.#standings.acted(part, straggler);
    }
    this.#settle(part);
  }

  /** The agent is done without a turn of its own: somebody else was, or it was in another attempt. */
  #settleAs(part: Part, bit: number, trinary: number): void {
    this.#done(part, bit, trinary);
    part.row(bit, ROW_READY_ERROR, this.#dispatcher.nowMs - (part.arrivalMs || part.createdMs));
    this.#standings.journal(part, bit, trinary === 1 && part.holds ? HELD : trinary);
  }

  /** The outcome of an agent is there, in time or not. */
  #done(part: Part, bit: number, trinary: number): void {
    if (part.closed) part.late = true;
    else if (part.isOverdue) part.leaveOut(bit);
    this.#standings.done(part, bit, trinary);
    part.waitNoMoreFor(bit);
  }

  /** The message could not be given to the agent: what it carries is not what was sent, or is gone. */
  refuse(slot: number, agent: number, error: unknown): void {
    if (!(error instanceof HashMismatchError)) {
      this.note(slot, agent, 0);
      return;
    }
    const { expected, received } = error;
    this.#conflict(this.#partOf(slot), agent, { type: "HASH_MISMATCH", expected, received });
  }

  #conflict(part: Part, agent: number, conflict: ConflictDetail): void {
    this.#dispatcher.ledger.counts[Count.CONFLICTS]++;
    this.#dispatcher.conflicts.note(agent, part.slot, conflict);
    this.respond(part.slot, agent, { state: -1, conflict });
    this.note(part.slot, agent, -1);
  }

  #hold(part: Part, bit: number): void {
    part.holding++;
    // Not by the clock: T may have come without its timer, which lets all act who hold by then.
    if (part.arrived) this.#act(part, bit);
  }

  /** T has come for an agent that is READY. */
  #act(part: Part, bit: number): void {
    const agent = part.firstAgent + bit;
    const { view } = this.#dispatcher;
    const acts = this.#heldActs.has(agent);
    // Aborted since; or the agent takes no turn any more, and would keep the operation open for good.
    const isInVain = !this.isOpen(part) || isOver(view.registry.state[agent]);
    if (acts && !isInVain) {
      this.enqueue(part, agent, 3);
      return;
    }
    part.holding--;
    if (!isInVain) this.#standings.acted(part, bit);
    else if (acts) part.leaveOut(bit);
  }

  /** T: who holds acts, and main hears how the sector stands. */
  #arrive(slot: number): void {
    const part = this.#partOf(slot);
    part.arrivalTimer = 0;
    part.arrived = true;
    for (let bit = 0; bit < part.agents && part.holding > 0; bit++) {
      if (part.addresses(bit) && part.progress.isHolding(bit)) this.#act(part, bit);
    }
    if (part.has(OperationFlag.HEDGE)) this.#standIns.begin(part);
    this.#settle(part);
    if (!part.closed) this.#reports.send(part, 0);
  }

  /** It left a mailbox without a turn, or its turn gave up: expired, or the agent is gone, or `goesOn` elsewhere. */
  skip(slot: number, agent: number, goesOn = false): void {
    const part = this.#partOf(slot);
    const bit = agent - part.firstAgent;
    part.standing--;
    const isDone = part.progress.isDone(bit) && !part.isHolding(bit);
    if (part.standIns.delete(bit) || isDone || goesOn) {
      this.#settle(part);
      return;
    }
    if (part.isHolding(bit)) {
      part.holding--;
      part.leaveOut(bit);
    } else {
      part.waitNoMoreFor(bit);
      this.#dispatcher.arrivals.gaveUp(part, bit, this.#dispatcher.nowMs);
    }
    this.#settle(part);
  }

  /** Another node has the sector from now on, and goes on from what this one says of its parts. */
  leave(sector: number): void {
    this.#leave((part) => part.sector === sector);
  }

  /** The mesh ends: its next start goes on with what is in the journal, as after a crash. */
  leaveToJournal(): void {
    this.#leave((part) => part.has(OperationFlag.JOURNALED));
  }

  #leave(isLeft: (part: Part) => boolean): void {
    for (const part of this.#parts.values()) {
      if (part.closed || !isLeft(part)) continue;
      part.hasLeft = true;
      part.holding = 0;
      this.#close(part);
    }
  }

  /** The operation's end: the sector says what it knows, and what is still open is TRANSIT. */
  onTimer(slot: number): void {
    const part = this.#parts.get(slot);
    if (part === undefined) return;
    part.closeTimer = 0;
    if (part.closed) return;
    if (this.#heldActs.areDue(part)) {
      part.isOverdue = true;
      part.closeTimer = this.#dispatcher.wheel.schedule(this.#heldActs.endMs(part), this, slot);
    } else this.#close(part);
  }

  /** It was aborted before T, and waits for that no more; who is at work ends their turn for nobody. */
  #callOff(part: Part): void {
    for (const timer of part.releases) this.#dispatcher.releases.cancel(timer);
    part.scheduled = 0;
    part.holding = 0;
    part.arrived = true;
    part.hasLeft = true;
    if (part.closed) this.#settle(part);
    else this.#close(part);
  }

  #partOf(slot: number): Part {
    if (this.#last?.slot === slot) return this.#last;
    this.#last = this.#parts.get(slot) as Part;
    return this.#last;
  }

  #settle(part: Part): void {
    if (part.closed) {
      if (part.over) this.#end(part);
    } else if (part.holding === 0 && (part.open === 0 || part.isOverdue)) {
      this.#close(part);
    }
  }

  #close(part: Part): void {
    part.closed = true;
    const { wheel, arrivals } = this.#dispatcher;
    if (!part.hasLeft) arrivals.closed(part);
    if (part.holding > 0) this.#heldActs.giveUp(part);
    if (part.closeTimer !== 0) wheel.cancel(part.closeTimer);
    part.closeTimer = 0;
    this.#reports.send(part, part.hasLeft ? 0 : ReportFlag.FINAL);
    if (part.over) this.#end(part);
  }

  #end(part: Part): void {
    if (!this.#parts.delete(part.slot)) return;
    this.#standIns.end(part);
    this.#attempts.end(part, this.#dispatcher.nowMs);
    this.#dispatcher.sends.forgetOperation(part.root);
    this.#last = undefined;
    const { ledger, payloads, releases } = this.#dispatcher;
    if (part.arrivalTimer !== 0) releases.cancel(part.arrivalTimer);
    if (part.late && !part.hasLeft) this.#reports.send(part, ReportFlag.FINAL | ReportFlag.LATE);
    ledger.counts[Count.HANDLED]++;
    this.#dispatcher.finish(part.slot, true);
    if (this.#parts.size === 0) payloads.forget();
  }
}
