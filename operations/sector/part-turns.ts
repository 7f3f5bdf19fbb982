import type { AgentCell } from "../../actors/cell/cell.ts";
import type { Hooks, OperationTurns } from "../../actors/hooks.ts";
import type { Outbox } from "../../actors/sending/outbox.ts";
import { HashMismatchError, type SharedPayloads } from "../../actors/sending/shared-payloads.ts";
import type { ThreadContext } from "../../actors/thread/context.ts";
import type { ConflictDetail, Result } from "../../base/api/actor/result.ts";
import { isNamedRow } from "../../base/coordination/topology/topology.ts";
import { NO_EMBARGO } from "../../mailbox/embargo.ts";
import { HELD } from "../../mailbox/journal-entry.ts";
import { Count } from "../../mailbox/layout.ts";
import { OperationFlag, ROW_READY_ERROR } from "../../mailbox/operation-frame.ts";
import type { AbortedCalls } from "./aborted-calls.ts";
import type { ActRunner } from "./act-runner.ts";
import type { ArrivalPlanner } from "./arrival-planner.ts";
import type { HedgedRequests } from "./hedged-requests.ts";
import type { OpenParts } from "./open-parts.ts";
import { SectorOperationEnvelope } from "./operation-envelope.ts";
import type { OperationGates } from "./operation-gates.ts";
import type { OutcomeRecorder } from "./outcome-recorder.ts";
import type { PendingActs } from "./pending-acts.ts";
import type { Hedge, SectorOperation } from "./sector-operation.ts";

/** The collaborators of {@link PartTurns}. */
export interface PartTurnsParts {
  readonly thread: ThreadContext;
  readonly hooks: Pick<Hooks, "conflicts" | "journal">;
  readonly payloads: SharedPayloads;
  readonly outbox: Outbox;
  readonly arrivalPlanner: ArrivalPlanner;
  readonly hedges: HedgedRequests;
  readonly gates: OperationGates;
  readonly abortedCalls: AbortedCalls;
  readonly pendingActs: PendingActs;
  readonly outcomes: OutcomeRecorder;
  readonly parts: OpenParts;
  readonly acts: ActRunner;
}

/** Tells the turns of an operation what they are for, and counts their outcomes. See {@link OperationTurns}. */
export class PartTurns implements OperationTurns {
  readonly #thread: ThreadContext;
  readonly #hooks: Pick<Hooks, "conflicts" | "journal">;
  readonly #payloads: SharedPayloads;
  readonly #outbox: Outbox;
  readonly #arrivalPlanner: ArrivalPlanner;
  readonly #hedges: HedgedRequests;
  readonly #gates: OperationGates;
  readonly #abortedCalls: AbortedCalls;
  readonly #pendingActs: PendingActs;
  readonly #outcomes: OutcomeRecorder;
  readonly #parts: OpenParts;
  readonly #acts: ActRunner;

  constructor(parts: PartTurnsParts) {
    this.#thread = parts.thread;
    this.#hooks = parts.hooks;
    this.#payloads = parts.payloads;
    this.#outbox = parts.outbox;
    this.#arrivalPlanner = parts.arrivalPlanner;
    this.#hedges = parts.hedges;
    this.#gates = parts.gates;
    this.#abortedCalls = parts.abortedCalls;
    this.#pendingActs = parts.pendingActs;
    this.#outcomes = parts.outcomes;
    this.#parts = parts.parts;
    this.#acts = parts.acts;
  }

  /** See {@link SectorOperation.isImmediate}. The fast path does not look for an abort. */
  isPlain(slot: number): boolean {
    const part = this.#parts.partOf(slot);
    return (
      part.isImmediate &&
      !part.has(OperationFlag.JOURNALED) &&
      !this.#thread.view.gates.wasAborted(part)
    );
  }

  isActing(slot: number, agent: number): boolean {
    const part = this.#parts.partOf(slot);
    return part.isActing(agent - part.firstAgent);
  }

  embargoOf(cell: AgentCell): number {
    const part = cell.slot === 0 ? undefined : this.#parts.partIn(cell.slot);
    if (part?.isAhead !== true || !part.isActing(cell.self - part.firstAgent)) return NO_EMBARGO;
    return part.embargo;
  }

  mayAct(slot: number, agent: number): boolean {
    const part = this.#parts.partOf(slot);
    const bit = agent - part.firstAgent;
    return part.isHolding(bit) && this.#pendingActs.mayBegin(part, bit);
  }

  envelopeOf(slot: number, agent: number): SectorOperationEnvelope {
    const part = this.#parts.partOf(slot);
    const isActing = part.isActing(agent - part.firstAgent);
    return new SectorOperationEnvelope(this.#thread, this.#payloads, part, agent, isActing);
  }

  has(slot: number): boolean {
    return this.#parts.partIn(slot) !== undefined;
  }

  partIn(slot: number): SectorOperation | undefined {
    return this.#parts.partIn(slot);
  }

  isReadOnly(slot: number): boolean {
    return this.#parts.partOf(slot).has(OperationFlag.LOOKS);
  }

  isJournaled(slot: number): boolean {
    return this.#parts.partOf(slot).has(OperationFlag.JOURNALED);
  }

  respond(slot: number, agent: number, result: Result): void {
    const respondent = this.respondentOf(slot, agent, result);
    if (respondent < 0) return;
    const value = result.state === -1 ? result.conflict : result.value;
    this.#outbox.posts.respond(respondent, this.#parts.partOf(slot).operation, result.state, value);
  }

  /** The agent in whose name {@link respond} sends this result; −1 when it is not sent. */
  respondentOf(slot: number, agent: number, result: Result): number {
    const part = this.#parts.partOf(slot);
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
    const part = this.#parts.partIn(slot);
    return part?.hedges.has(agent - part.firstAgent) === true;
  }

  /** True if no turn is needed: its work was done elsewhere, it was aborted, or it is an `act` that has lapsed after T. */
  isKnown(slot: number, agent: number): boolean {
    const part = this.#parts.partOf(slot);
    const bit = agent - part.firstAgent;
    const isActing = part.isActing(bit);
    const hedge = part.hedgeOf(bit);
    const isInVain = hedge !== undefined && !part.waitsFor(hedge.straggler);
    const isDropped = isActing
      ? isInVain || !this.#gates.isOpen(part) || this.#pendingActs.hasLapsed(part)
      : part.isWithdrawn || this.#abortedCalls.drops(part, agent);
    if (isDropped) {
      this.skip(slot, agent);
      return true;
    }
    if (isActing && this.#pendingActs.lacksLease) {
      if (hedge === undefined) this.#awaitLease(part, bit);
      else this.skip(slot, agent);
      return true;
    }
    if (hedge !== undefined) return false;
    if (isActing) {
      if (part.known?.hasActed(bit) !== true) return false;
      part.holding--;
      this.#outcomes.acted(part, bit);
    } else if (!part.waitsFor(bit) || !this.recall(part, bit)) {
      // The agent still has to be asked, or a hedging agent has done its work in this attempt.
      return false;
    }
    part.standing--;
    this.#parts.settle(part);
    return true;
  }

  /** Takes back an `act` turn, and queues it again if the node's lease is renewed within the window. */
  #awaitLease(part: SectorOperation, bit: number): void {
    part.standing--;
    this.#pendingActs.awaitLease(part, bit, (each) => {
      if (part.closed) {
        part.holding--;
        part.leaveOut(each);
      } else this.#acts.act(part, each);
      this.#parts.settle(part);
    });
  }

  /** Settles a pending agent with its outcome from another attempt; false if there is none. */
  recall(part: SectorOperation, bit: number): boolean {
    const { known } = part;
    const trinary = known?.trinary(bit) ?? 0;
    if (trinary === 0) return false;
    // Read it first: settling records the agent as merely READY again.
    const hasActed = known?.hasActed(bit) === true;
    this.#settleAs(part, bit, trinary);
    if (hasActed) this.#outcomes.acted(part, bit);
    else if (trinary === 1 && part.holds) this.#acts.awaitT(part, bit);
    return true;
  }

  note(slot: number, agent: number, trinary: number): void {
    const part = this.#parts.partOf(slot);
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
      this.#parts.settle(part);
      return;
    }
    if (part.isHolding(bit)) {
      const actedMs = this.#pendingActs.reportOf(agent) ?? this.#acts.batch.actedMs;
      this.#endAct(part, bit, trinary, actedMs);
    } else {
      this.#done(part, bit, trinary);
      if (trinary !== 0) this.#arrivalPlanner.arrived(part, bit, nowMs);
      this.#outcomes.journal(part, bit, trinary === 1 && part.holds ? HELD : trinary);
      if (trinary === 1 && part.holds)
        this.#acts.awaitT(part, bit, this.#pendingActs.reportOf(agent));
    }
    this.#parts.settle(part);
  }

  /** The fast path of {@link note} for an act of a batch, which settles its parts itself. */
  noteActed(slot: number, agent: number, atMs: number): void {
    const part = this.#parts.partOf(slot);
    const bit = agent - part.firstAgent;
    this.#noteIfUnstored(part, agent);
    part.standing--;
    if (part.isHolding(bit)) this.#endAct(part, bit, 1, atMs);
  }

  #endAct(part: SectorOperation, bit: number, trinary: number, actedMs: number | undefined): void {
    if (part.closed) part.late = true;
    part.holding--;
    if (trinary === 1) {
      this.#outcomes.acted(part, bit, actedMs);
      return;
    }
    this.#outcomes.done(part, bit, trinary);
    this.#outcomes.journal(part, bit, trinary);
  }

  /** The fast path of {@link respond} and {@link note}: an agent of an immediate operation is READY, without a value. */
  noteReady(slot: number, agent: number): void {
    const part = this.#parts.partOf(slot);
    const bit = agent - part.firstAgent;
    if (part.has(OperationFlag.ANSWERS))
      this.#outbox.posts.respond(agent, part.operation, 1, undefined);
    this.#noteIfUnstored(part, agent);
    part.standing--;
    this.#settleAs(part, bit, 1);
    this.#parts.settle(part);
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
    const reportedMs = this.#pendingActs.reportOf(part.firstAgent + peer);
    if (counts && reportedMs === undefined && this.#hedges.act(part, peer, hedge)) return;
    part.hedges.delete(peer);
    if (counts) {
      this.#settleAs(part, straggler, 1);
      // The straggler itself has nothing to act on.
      if (part.holds) this.#outcomes.acted(part, straggler, reportedMs);
    }
    this.#parts.settle(part);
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
    this.noteConflict(this.#parts.partOf(slot), agent, {
      type: "HASH_MISMATCH",
      expected,
      received,
    });
  }

  /** Ends the agent's turn with a conflict that the runtime has found. */
  noteConflict(part: SectorOperation, agent: number, conflict: ConflictDetail): void {
    this.#thread.counters.counts[Count.CONFLICTS]++;
    this.#hooks.conflicts.note(agent, part.slot, conflict);
    this.respond(part.slot, agent, { state: -1, conflict });
    this.note(part.slot, agent, -1);
  }

  skip(slot: number, agent: number, goesOn = false, queuedMs = 0): void {
    const part = this.#parts.partOf(slot);
    const bit = agent - part.firstAgent;
    part.standing--;
    const isDone = part.progress.isDone(bit) && !part.isHolding(bit);
    if (part.hedges.delete(bit) || isDone || goesOn) {
      this.#parts.settle(part);
      return;
    }
    if (part.isHolding(bit)) {
      part.holding--;
      this.#pendingActs.leaveOut(part, bit);
    } else {
      part.stopWaitingFor(bit);
      this.#arrivalPlanner.gaveUp(part, bit, queuedMs);
    }
    this.#parts.settle(part);
  }
}
