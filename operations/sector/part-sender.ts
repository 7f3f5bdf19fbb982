import type { Hooks, Probes } from "../../actors/hooks.ts";
import type { SharedPayloads } from "../../actors/sending/shared-payloads.ts";
import { isTraced } from "../../actors/sending/spans.ts";
import type { ThreadContext } from "../../actors/thread/context.ts";
import type { TimerTarget } from "../../actors/thread/timer-wheel.ts";
import type { TurnRunner } from "../../actors/turns/turn-runner.ts";
import { isOver } from "../../base/coordination/registry/agent-state.ts";
import {
  MARK_PLANNED,
  MARK_SENT,
  markByte,
} from "../../base/coordination/registry/operation-mark.ts";
import { ABSENT } from "../../base/coordination/registry/presence.ts";
import { SKIP_MARKS } from "../../base/coordination/routing/routes.ts";
import { isNamedRow } from "../../base/coordination/topology/topology.ts";
import { SKIPPED } from "../../mailbox/journal-entry.ts";
import { OperationFlag, ROW_LEAD } from "../../mailbox/operation-frame.ts";
import { WorkClass } from "../../mailbox/run-queue.ts";
import type { ActRunner } from "./act-runner.ts";
import type { ArrivalPlanner } from "./arrival-planner.ts";
import type { OpenParts } from "./open-parts.ts";
import type { OperationGates } from "./operation-gates.ts";
import type { OutcomeRecorder } from "./outcome-recorder.ts";
import type { PartTurns } from "./part-turns.ts";
import type { PostponedParts } from "./postponed-parts.ts";
import type { SectorOperation } from "./sector-operation.ts";
import { isShutAtSend } from "./send-routes.ts";

/** A release is scheduled under its slot times this, plus its agent's bit. */
const BITS = 2 ** 24;

/** The collaborators of {@link PartSender}. */
export interface PartSenderParts {
  readonly thread: ThreadContext;
  readonly hooks: Pick<Hooks, "devices" | "journal" | "named">;
  readonly payloads: SharedPayloads;
  readonly turnRunner: TurnRunner;
  readonly arrivalPlanner: ArrivalPlanner;
  readonly probes: Probes;
  readonly gates: OperationGates;
  readonly outcomes: OutcomeRecorder;
  readonly postponed: PostponedParts;
  readonly parts: OpenParts;
  readonly acts: ActRunner;
  readonly turns: PartTurns;
}

/** Decides which of a part's agents get its message, and puts it into each one's mailbox at that agent's send time. */
export class PartSender {
  readonly #thread: ThreadContext;
  readonly #hooks: Pick<Hooks, "devices" | "journal" | "named">;
  readonly #payloads: SharedPayloads;
  readonly #turnRunner: TurnRunner;
  readonly #arrivalPlanner: ArrivalPlanner;
  readonly #probes: Probes;
  readonly #gates: OperationGates;
  readonly #outcomes: OutcomeRecorder;
  readonly #postponed: PostponedParts;
  readonly #parts: OpenParts;
  readonly #acts: ActRunner;
  readonly #turns: PartTurns;
  readonly #onRelease: TimerTarget = { onTimer: (data) => this.#due(data) };

  constructor(parts: PartSenderParts) {
    this.#thread = parts.thread;
    this.#hooks = parts.hooks;
    this.#payloads = parts.payloads;
    this.#turnRunner = parts.turnRunner;
    this.#arrivalPlanner = parts.arrivalPlanner;
    this.#probes = parts.probes;
    this.#gates = parts.gates;
    this.#outcomes = parts.outcomes;
    this.#postponed = parts.postponed;
    this.#parts = parts.parts;
    this.#acts = parts.acts;
    this.#turns = parts.turns;
  }

  /** Takes the addressed agents, except those that have yet to finish an overdue operation. */
  takeEach(part: SectorOperation): void {
    const earlier = this.#postponed.earlierThan(part);
    const { stillBehind } = part;
    part.stillBehind = undefined;
    for (let bit = part.nextBit(0); bit < part.agents; bit = part.nextBit(bit + 1)) {
      if (stillBehind?.has(bit) === false) continue;
      if (earlier.length > 0 && earlier.some((other) => other.isUnfinished(bit))) {
        part.stillBehind ??= new Set();
        part.stillBehind.add(bit);
      } else this.#take(part, bit);
    }
    if (part.stillBehind !== undefined) this.#postponed.retry(part);
  }

  /** The fast path of {@link #take}, for an immediate part that has just begun: it needs no plan and no timers. */
  takeAll(part: SectorOperation): void {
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
      if (this.#hooks.named !== undefined) this.#parts.reportIfBusy(slot, agent);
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
      if (part.holds && progress.isHolding(bit)) this.#acts.awaitT(part, bit);
      return;
    }
    if (progress.isSkipped(bit)) return;
    const state = view.registry.state[agent];
    // It may be healed, or come online, before its send.
    const mayReturn = part.has(OperationFlag.ROUTED_AT_SEND) && !isNamedRow(view.topology, agent);
    if (isOver(state) && !mayReturn) {
      this.#parts.noteSkipped(part, bit);
      return;
    }
    part.waitFor(bit);
    // Reuse the outcome of an earlier attempt, even if the agent is busy with something else now.
    if (this.#turns.recall(part, bit)) return;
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
    this.#parts.noteSkipped(part, bit);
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
    for (const part of this.#parts.all) {
      const bit = agent - part.firstAgent;
      const isDue = part.absent?.get(bit);
      if (isDue === undefined || part.closed || !this.#gates.isOpen(part)) continue;
      part.absent?.delete(bit);
      if (isDue) this.#send(part, bit);
      else this.#schedule(part, bit, true);
    }
  }

  /** `hasReturned`: the agent was absent, so its measurements are too old to skip it. */
  #schedule(part: SectorOperation, bit: number, hasReturned = false): void {
    const { view, nowMs, releases } = this.#thread;
    const agent = part.firstAgent + bit;
    if (!part.hasRequiredCapabilities(view.registry, agent)) {
      part.standing++;
      this.#turns.noteConflict(part, agent, {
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
      this.#parts.noteSkipped(part, bit);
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

  /** Sets the timers of the part's sends again, because its T has moved. */
  moveSends(part: SectorOperation): void {
    const { releases } = this.#thread;
    for (const [i, bit] of part.releaseBits.entries()) {
      if (!releases.cancel(part.releases[i])) continue;
      const sendAtMs = Math.max(0, part.arrivalMs - part.at(bit, ROW_LEAD));
      part.releases[i] = releases.schedule(sendAtMs, this.#onRelease, part.slot * BITS + bit);
    }
  }

  #due(data: number): void {
    // A timer's data is a double, with which V8 would recompile every function that gets the slot or the agent.
    const part = this.#parts.partOf((data / BITS) | 0);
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
    if (!isSkipped && !part.hasLeft && this.#gates.isOpen(part)) return true;
    if (isSkipped) {
      this.#parts.noteSkipped(part, bit);
      this.#outcomes.journal(part, bit, SKIPPED);
    }
    part.stopWaitingFor(bit);
    this.#parts.settle(part);
    return false;
  }

  #release(part: SectorOperation, bit: number): void {
    this.#arrivalPlanner.released(part, bit, this.#thread.nowMs);
    this.#outcomes.mark(part, bit, MARK_SENT);
    const agent = part.firstAgent + bit;
    if (!this.#isReadyAlready(part, agent)) {
      this.#parts.enqueue(part, agent, part.priority);
      return;
    }
    this.#thread.touch();
    part.standing++;
    this.#turns.note(part.slot, agent, 1);
  }

  /** Whether the turn before T would begin at once and do nothing, as for a plain action of an idle named agent. */
  #isReadyAlready(part: SectorOperation, agent: number): boolean {
    if (part.action?.prepares !== false || part.known !== undefined) return false;
    const { view, mailboxes, nowMs } = this.#thread;
    const cell = this.#turnRunner.burst.idleCell(agent);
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
}
