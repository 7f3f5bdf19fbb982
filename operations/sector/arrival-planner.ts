import type { CellTable } from "../../actors/cell/cell-table.ts";
import type { TurnTimings } from "../../actors/hooks.ts";
import type { PayloadReader } from "../../actors/messaging/payload-reader.ts";
import type { SharedPayloads } from "../../actors/sending/shared-payloads.ts";
import type { ThreadContext } from "../../actors/thread/context.ts";
import { longestStallMs } from "../../actors/thread/stalls.ts";
import { slowdownOf, unmeasuredWorkMs } from "../../actors/thread/worker-time.ts";
import type { TurnRunner } from "../../actors/turns/turn-runner.ts";
import { proportionOf, weightOf } from "../../base/api/actor/behavior.ts";
import { ConnectionTurns } from "../../base/coordination/planning/connection-wait.ts";
import {
  DEVICE_MARGIN_MS,
  DEVICES_PER_MS,
  isDeviceRow,
} from "../../base/coordination/planning/device-traffic.ts";
import { ReleaseCalendar } from "../../base/coordination/planning/release-calendar.ts";
import { StallAllowance } from "../../base/coordination/planning/stall-allowance.ts";
import { HOLD_MARGIN, WORK_MARGIN } from "../../base/coordination/planning/worker-speed.ts";
import type { Load, Observation } from "../../base/coordination/prediction/prediction.ts";
import { isPerson } from "../../base/coordination/registry/timing-class.ts";
import { isNamedRow } from "../../base/coordination/topology/topology.ts";
import { FrameKind } from "../../mailbox/frame.ts";
import * as Frame from "../../mailbox/frame-fields.ts";
import { SLOT_FRAME } from "../../mailbox/layout.ts";
import {
  OperationFlag,
  ROW_CONFIDENCE,
  ROW_LEAD,
  ROW_PROCESSING,
  ROW_READY_ERROR,
  ROW_RELEASE_ERROR,
} from "../../mailbox/operation-frame.ts";
import { isUsuallyInTime, LeadTimes, queuedWork } from "./lead-times.ts";
import type { SectorOperation } from "./sector-operation.ts";
import { SelfReportedTiming } from "./self-reported-timing.ts";
import { type TimedAction, timedActionOf } from "./timed-action.ts";
import { WorkMeter } from "./work-meter.ts";

/** How much earlier a large operation's messages are sent, ms. A short stall then delays no act. */
const LARGE_MARGIN_MS = 50;

/** Sends that find no time leave within this share of the time until they are due, so that slow agents are still first. */
const OVERBOOKED_SHARE = 0.05;

/** The lead time of an action that has no `prepare` or is not measured yet, if T allows it, ms. */
const EARLY_MS = 30_000;

/**
 * A part is planned this long before twice its longest lead time, ms, which allows for any worker's queue. It is not a round
 * number, so that planning does not fall on the T of another operation.
 */
const PLANNING_MS = 53_700;

/** A turn that began within this time of the send has not queued behind another, ms. */
const WAITED_MS = 5;

/** The collaborators of {@link ArrivalPlanner}. */
export interface ArrivalPlannerParts {
  readonly thread: ThreadContext;
  readonly cells: CellTable;
  readonly payloads: SharedPayloads;
  readonly payloadReader: PayloadReader;
  readonly turnRunner: TurnRunner;
}

/**
 * Plans and learns the arrivals of a thread's agents: predicts each one's lead time before an operation, and feeds the
 * observed delay back afterwards.
 */
export class ArrivalPlanner implements TurnTimings {
  readonly #thread: ThreadContext;
  readonly #cells: CellTable;
  readonly #payloads: SharedPayloads;
  readonly #payloadReader: PayloadReader;
  readonly #turnRunner: TurnRunner;
  // Fractions from the start, so that V8 need not change these objects' layout during the first operation.
  readonly #load: Load = { tMs: 0.5, weight: 0.5, queuedWork: 0.5 };
  readonly #observation: Observation = { tMs: 0.5, weight: 0.5, queuedWork: 0.5, delayMs: 0.5 };
  readonly #calendar = new ReleaseCalendar();
  #deviceCalendar: ReleaseCalendar | undefined;
  /** By operation. */
  readonly #meters = new Map<number, WorkMeter>();
  readonly #connectionTurns = new ConnectionTurns();
  readonly #allowance = new StallAllowance();
  /** The agents' self-reported timings. */
  readonly selfReported: SelfReportedTiming;
  /** Called after an operation with each agent, other than a person, that it skipped as too slow. */
  onTooSlow: ((agent: number) => void) | undefined;
  /** Undefined on main, which has no agents. */
  #leads: LeadTimes | undefined;

  constructor({ thread, cells, payloads, payloadReader, turnRunner }: ArrivalPlannerParts) {
    this.#thread = thread;
    this.#cells = cells;
    this.#payloads = payloads;
    this.#payloadReader = payloadReader;
    this.#turnRunner = turnRunner;
    this.selfReported = new SelfReportedTiming(thread, this);
    thread.departures.onAgent((agent) => {
      if (!this.#covers(agent)) return;
      this.#leads?.forget(agent);
      this.selfReported.forget(agent);
      thread.view.workMs[agent] = 0;
    });
    const { agentsPerCluster } = thread.view.topology;
    thread.departures.onCluster((cluster) => {
      const agent = cluster * agentsPerCluster;
      if (this.#covers(agent)) this.#leads?.forgetClusterOf(agent);
    });
  }

  /** Opens the estimates of this thread's agents, including what an earlier incarnation learned. */
  begin(): void {
    const { plan, view } = this.#thread;
    this.#leads = new LeadTimes(plan, view, view.thread);
    const { from, to } = this.#leads;
    this.selfReported.begin(from, to);
    // This thread has compiled none of the code with which its predecessor measured them.
    const firstMs = unmeasuredWorkMs(view, view.thread);
    for (let agent = from; agent < to; agent++)
      if (view.workMs[agent] > 0) view.workMs[agent] = Math.max(view.workMs[agent], firstMs);
  }

  /**
   * When to plan a part, ms of the mesh clock; 0 for now. Until then it needs no timer for each agent, and its plan has the latest
   * measurements. Devices are told T at once, in case they are offline later.
   */
  planningMs(part: SectorOperation): number {
    const { view, nowMs } = this.#thread;
    if (part.arrivalMs - nowMs <= 2 * PLANNING_MS) return 0;
    let leadMs = 0;
    for (let bit = part.nextBit(0); bit < part.agents; bit = part.nextBit(bit + 1)) {
      const agent = part.firstAgent + bit;
      if (isNamedRow(view.topology, agent)) return 0;
      leadMs = Math.max(leadMs, this.#predict(agent, part.readyBy, this.#loadOf(part, agent)));
    }
    const atMs = part.arrivalMs - 2 * leadMs - PLANNING_MS;
    return atMs - nowMs > PLANNING_MS ? atMs : 0;
  }

  /** Starts to measure the work of a part with a T, whose agents are planned next. {@link closed} ends that. */
  beginPart(part: SectorOperation): void {
    const meter =
      this.#meters.get(part.operation) ?? new WorkMeter(this.#thread, this.#turnRunner.times);
    this.#meters.set(part.operation, meter);
    meter.parts++;
    part.meter = this.#thread.hiddenClasses.keep("meter", meter);
  }

  /** The number of the agent's timing samples. */
  samples(agent: number): number {
    return this.#leads?.general.predictor.samples(agent - this.#leads.from) ?? 0;
  }

  /** Whether the agent has any timing samples. */
  knows(agent: number): boolean {
    return this.#leads === undefined || this.samples(agent) > 0;
  }

  /**
   * Plans one agent's message: fills its row and returns the send time, ms of the mesh clock. Infinity if the agent is
   * skipped, because that time would be before the operation was created.
   */
  plan(part: SectorOperation, bit: number): number {
    const agent = part.firstAgent + bit;
    const leads = this.#leads as LeadTimes;
    const { nowMs, view } = this.#thread;
    const q = part.readyBy;
    const action = this.#actionAt(part, agent);
    const load = this.#loadOf(part, agent);
    if (part.loads !== undefined) part.loads[bit] = load.queuedWork;
    const ownMs =
      action === undefined
        ? this.#predict(agent, q, load)
        : leads.actionLeadMs(agent, action, q, nowMs);
    const leadMs = ownMs + this.#allowance.ms;
    part.row(bit, ROW_PROCESSING, view.registry.processingMs[agent]);
    part.row(bit, ROW_LEAD, leadMs);
    const availableMs = part.effectsMs - part.createdMs;
    // Decide by the agent's own lead, as main did when it chose T; the stall allowance only moves the send earlier.
    // Skipping for the allowance would skip all of the thread's agents, and its lateness would never be measured again.
    const isLate = ownMs > availableMs;
    const isSkipped =
      isLate &&
      !(part.has(OperationFlag.EARLIEST) && isUsuallyInTime(view.registry, agent, availableMs)) &&
      leads.isSkipped({ agent, action, q, leadMs: ownMs, availableMs, nowMs });
    leads.planned(agent, action, isSkipped);
    if (isSkipped) return Number.POSITIVE_INFINITY;
    if (isLate) {
      const leftMs = part.arrivalMs - nowMs;
      const confidence =
        action === undefined
          ? this.#probabilityReady(agent, leftMs, load)
          : leads.actionProbability(agent, action, leftMs, nowMs);
      part.row(bit, ROW_LEAD, leftMs);
      part.row(bit, ROW_CONFIDENCE, confidence);
      return nowMs;
    }
    const isEarly = action !== undefined && !leads.knowsAction(agent, action);
    const earlyMs = Math.max(nowMs, part.arrivalMs - Math.max(leadMs, EARLY_MS));
    const turnsMs = this.#connectionTurns.earlierMs(part.operation, view, agent);
    const dueMs =
      part.arrivalMs - Math.max(leadMs, Math.min(leadMs + turnsMs, part.arrivalMs - nowMs));
    const sendAtMs = isEarly ? earlyMs : this.#reserve(part, agent, dueMs);
    part.row(bit, ROW_LEAD, part.arrivalMs - sendAtMs);
    part.row(bit, ROW_CONFIDENCE, q);
    return sendAtMs;
  }

  /** The action that a named agent holds for; undefined for any other agent or payload. */
  #actionAt(part: SectorOperation, agent: number): TimedAction | undefined {
    const { topology, names, custody } = this.#thread.view;
    if (!part.holds || !isNamedRow(topology, agent)) return undefined;
    if (part.action === undefined) {
      try {
        const payload = this.#payloads.messageAt(custody.words, part.slot + SLOT_FRAME);
        part.action = timedActionOf(names, payload) ?? null;
      } catch {
        // The agents' turns report a payload that is corrupted or gone.
        part.action = null;
      }
    }
    return part.action ?? undefined;
  }

  /**
   * Finds the time at which the thread can take a send that is due at `plannedMs`. An agent that holds loses nothing by an
   * early message, so a large operation leaves a margin, and a device is sent to at once if there is no time for its own.
   */
  #reserve(part: SectorOperation, agent: number, plannedMs: number): number {
    const { view, plan, nowMs } = this.#thread;
    const slowdown = slowdownOf(plan, view);
    const dueInMs = Math.max(0, plannedMs - nowMs);
    const marginMs = part.has(OperationFlag.LARGE) ? LARGE_MARGIN_MS * slowdown : 0;
    const dueMs = plannedMs - Math.min(marginMs, dueInMs);
    if (part.holds && isDeviceRow(view.topology, view.registry, agent)) {
      this.#deviceCalendar ??= new ReleaseCalendar();
      const earlyMs = dueMs - (part.arrivalMs - dueMs) / 2 - DEVICE_MARGIN_MS;
      const socketMs = (plan.threads - 1) / DEVICES_PER_MS;
      return this.#deviceCalendar.reserve(earlyMs, socketMs, nowMs, Math.min(dueMs, nowMs));
    }
    const margin = part.holds ? HOLD_MARGIN : WORK_MARGIN;
    const workMs = margin * slowdown * (part.meter as WorkMeter).expectedMs(agent);
    const overbookedMs = Math.min(dueMs, nowMs + OVERBOOKED_SHARE * dueInMs);
    return this.#calendar.reserve(dueMs, workMs, nowMs, overbookedMs);
  }

  /** Records a send: its deviation from the plan, and the agent's queue at that moment. */
  released(part: SectorOperation, bit: number, nowMs: number): void {
    if (part.rows === undefined || part.arrivalMs === 0) return;
    part.meter?.sample();
    const errorMs = nowMs - (part.arrivalMs - part.at(bit, ROW_LEAD));
    part.row(bit, ROW_RELEASE_ERROR, errorMs);
    const load = this.#loadOf(part, part.firstAgent + bit);
    if (part.loads !== undefined) part.loads[bit] = load.queuedWork;
  }

  /** Records an arrival: the agent is READY or in CONFLICT. */
  arrived(part: SectorOperation, bit: number, nowMs: number): void {
    const agent = part.firstAgent + bit;
    const cell = part.arrivalMs > 0 ? this.#cells.cellOf(agent) : undefined;
    const remoteTurn = cell?.extras?.remoteTurn;
    // A named agent may be READY without a turn.
    const hasTurn = cell?.slot === part.slot;
    part.meter?.answered(agent, hasTurn ? this.#thread.runQueue.turnMs[agent] : 0);
    const readyMs = remoteTurn?.readyMs ?? nowMs;
    // Of a remote system that has waited for T and gives no time, it is known only that it was READY by then.
    part.row(
      bit,
      ROW_READY_ERROR,
      (readyMs || part.arrivalMs) - (part.arrivalMs || part.createdMs),
    );
    if (part.arrivalMs === 0 || Number.isNaN(readyMs)) return;
    const othersMs = nowMs - readyMs + (remoteTurn?.queue?.totalMs(nowMs) ?? 0);
    this.#learn(part, bit, othersMs, hasTurn);
  }

  /** The agent ran out of time, with or without a turn, after waiting `queuedMs` for a connection. */
  gaveUp(part: SectorOperation, bit: number, queuedMs: number): void {
    if (part.arrivalMs > 0) this.#learn(part, bit, queuedMs, false);
  }

  /** Learns from a part that has ended or was withdrawn. */
  closed(part: SectorOperation): void {
    const { meter } = part;
    if (meter === undefined) return;
    part.meter = undefined;
    if (--meter.parts === 0) this.#meters.delete(part.operation);
    if (part.hasLeft) return;
    meter.learn(part);
    this.#observeLateness(part);
    this.#reportTooSlow(part);
  }

  /** Updates the stall allowance from the number of late agents, whatever the cause. */
  #observeLateness(part: SectorOperation): void {
    const { rows, stride } = part;
    if (rows === undefined) return;
    let all = 0;
    let late = 0;
    for (let bit = part.nextBit(0); bit < part.agents; bit = part.nextBit(bit + 1)) {
      const at = bit * stride;
      if (Number.isNaN(rows[at + ROW_RELEASE_ERROR])) continue;
      all++;
      // NaN (not READY yet) counts as late too.
      if (!(rows[at + ROW_READY_ERROR] <= part.aheadMs)) late++;
    }
    const { from, to } = this.#leads as LeadTimes;
    this.#allowance.observe(late, all, 1 - part.readyBy, all / (to - from));
  }

  #reportTooSlow(part: SectorOperation): void {
    for (let bit = part.nextBit(0); bit < part.agents; bit = part.nextBit(bit + 1)) {
      const agent = part.firstAgent + bit;
      const wasTooSlow =
        part.at(bit, ROW_LEAD) > part.effectsMs - part.createdMs && part.progress.isSkipped(bit);
      if (!wasTooSlow || isPerson(this.#thread.view.registry, agent)) continue;
      this.selfReported.unseen(agent);
      this.onTooSlow?.(agent);
    }
  }

  /**
   * Learns the agent's own delay, which leaves out its wait for the worker, and `othersMs` of waiting for a connection or
   * for T. Unless it `hasAnswered` in a turn, that delay is only a lower bound.
   */
  #learn(part: SectorOperation, bit: number, othersMs: number, hasAnswered: boolean): void {
    const releaseError = part.at(bit, ROW_RELEASE_ERROR);
    // The send time is unknown: it was sent by a previous worker, or never.
    if (Number.isNaN(releaseError)) return;
    const { view, nowMs } = this.#thread;
    const { times } = this.#turnRunner;
    const sentMs = part.arrivalMs - part.at(bit, ROW_LEAD) + releaseError;
    // A freeze is not the agent's delay, and can last for hours.
    if (sentMs < this.#thread.thawedMs) return;
    const agent = part.firstAgent + bit;
    const queuedWork = part.loads?.[bit] ?? 0;
    const turnMs = hasAnswered ? Math.max(0, times.lastElapsedMs - othersMs) : 0;
    const sinceSendMs = nowMs - othersMs - sentMs;
    let ownMs = turnMs;
    if (queuedWork > 0 || !hasAnswered) {
      // A backlog of the worker may have been the agent's own, of turns like this one.
      const unstalledMs = sinceSendMs - longestStallMs(view.threadDoubles, sentMs, nowMs);
      ownMs = Math.max(unstalledMs, Math.min(sinceSendMs, (1 + queuedWork) * turnMs));
    }
    const delayMs = this.#deviceDelayMs(part, agent) || ownMs;
    // An awaited call may have waited for another agent's worker.
    const doubtfulMs = hasAnswered ? Math.min(delayMs, times.lastElapsedMs - times.lastMs) : 0;
    const action = this.#actionAt(part, agent);
    if (action === undefined) {
      const weight = this.#weightAt(part, agent);
      if (!hasAnswered && !this.#isUnderestimated(agent, delayMs, weight)) return;
      if (queuedWork === 0) this.selfReported.seen(agent, "operation", delayMs);
      this.observe(agent, delayMs, weight, queuedWork, doubtfulMs);
    } else if (action.prepares && (hasAnswered || (queuedWork === 0 && delayMs > WAITED_MS))) {
      // Behind other calls, only its own turn says anything about the action.
      const actionMs = queuedWork === 0 ? delayMs : turnMs;
      const sureMs = Math.max(0, actionMs - doubtfulMs);
      this.#leads?.observeAction(agent, action, this.#seen(actionMs, 1, 0), sureMs);
    }
  }

  /**
   * In a large operation a device mostly waits for the traffic of the others, which `device-traffic.ts` allows for. Its
   * own delay is its round trip and the processing time that it has just reported, ms. NaN for any other agent.
   */
  #deviceDelayMs(part: SectorOperation, agent: number): number {
    const { topology, registry } = this.#thread.view;
    if (!part.has(OperationFlag.LARGE) || !isDeviceRow(topology, registry, agent))
      return Number.NaN;
    const { remoteTurn, measured } = this.#cells.cellOf(agent)?.extras ?? {};
    const ownMs = remoteTurn?.prepareMs ?? measured?.processingMs ?? Number.NaN;
    return 2 * registry.latencyMs[agent] + ownMs + 1;
  }

  ended(agent: number, slot: number, sinceMs: number, wasCutShort: boolean): void {
    const { view, nowMs } = this.#thread;
    const { words, doubles } = view.custody;
    const at = slot + SLOT_FRAME;
    if (Frame.kind(words, at) !== FrameKind.ASK) return;
    if (Frame.source(words, at) !== view.topology.orchestrator) return;
    const createdMs = Frame.createdMs(doubles, at);
    if (sinceMs - createdMs >= WAITED_MS) return;
    const { behavior, extras } = this.#cells.cellOf(agent) ?? {};
    // The turn no longer has the message, so decode it again, but only if the behavior weighs messages.
    const message = behavior?.weigh && this.#payloadReader.decodeAt(words, view.custody.bytes, at);
    const weight = weightOf(behavior, message);
    const queuedMs = extras?.remoteTurn?.queue?.totalMs(nowMs) ?? 0;
    const delayMs = nowMs - createdMs - queuedMs;
    // A lower bound can only raise an estimate, or impatient callers would make a slow agent look fast.
    if (wasCutShort && !this.#isUnderestimated(agent, delayMs, weight)) return;
    if (!wasCutShort) this.selfReported.seen(agent, "ask", delayMs);
    this.observe(
      agent,
      delayMs,
      weight,
      0,
      nowMs - createdMs - Math.max(queuedMs, this.#turnRunner.times.lastMs),
    );
  }

  /** Whether an idle agent is predicted to need less than `delayMs` for a message of `weight`. */
  #isUnderestimated(agent: number, delayMs: number, weight: number): boolean {
    if (!this.#covers(agent)) return false;
    return this.#predict(agent, 0.5, { tMs: this.#thread.nowMs, weight, queuedWork: 0 }) < delayMs;
  }

  /** The payload's weight for this agent: the caller's value, else that of the behavior's `weigh`. */
  #weightAt(part: SectorOperation, agent: number): number {
    if (part.weight !== 1) return part.weight;
    const { view } = this.#thread;
    const behavior = this.#cells.cellOf(agent)?.behavior;
    if (behavior?.weigh === undefined) return 1;
    let weight = part.weights.get(behavior);
    if (weight === undefined) {
      const payload = this.#payloads.messageAt(view.custody.words, part.slot + SLOT_FRAME);
      weight = weightOf(behavior, payload);
      part.weights.set(behavior, weight);
    }
    return weight;
  }

  /**
   * Notes that an agent was READY `delayMs` after a message of `weight` was sent to it, of which it may have waited
   * `waitedMs` for a worker.
   */
  observe(agent: number, delayMs: number, weight: number, queuedWork: number, waitedMs = 0): void {
    if (!this.#covers(agent)) return;
    const proportion = this.#proportionAt(agent, weight);
    const ownMs = (delayMs - waitedMs) / proportion / (1 + queuedWork);
    this.#leads?.observe(agent, this.#seen(delayMs / proportion, weight, queuedWork), ownMs);
  }

  /** See {@link LeadTimes.confirm}. */
  confirm(agent: number, delayMs: number): void {
    if (this.#covers(agent)) this.#leads?.confirm(agent, delayMs, this.#thread.nowMs);
  }

  #covers(agent: number): boolean {
    return this.#leads !== undefined && agent >= this.#leads.from && agent < this.#leads.to;
  }

  #seen(delayMs: number, weight: number, queuedWork: number): Observation {
    const seen = this.#observation;
    seen.tMs = this.#thread.nowMs;
    seen.weight = weight;
    seen.queuedWork = queuedWork;
    seen.delayMs = delayMs;
    return seen;
  }

  #loadOf(part: SectorOperation, agent: number): Load {
    const { registry } = this.#thread.view;
    const load = this.#load;
    const { general, from } = this.#leads as LeadTimes;
    load.tMs = this.#thread.nowMs;
    load.weight = this.#weightAt(part, agent);
    load.queuedWork = queuedWork(registry, agent, general.predictor, agent - from);
    return load;
  }

  #probabilityReady(agent: number, availableMs: number, load: Load): number {
    const { general, from } = this.#leads as LeadTimes;
    const usualMs = availableMs / this.#proportionAt(agent, load.weight);
    return general.predictor.probabilityReady(agent - from, usualMs, load);
  }

  #predict(agent: number, q: number, load: Load): number {
    const { general, from } = this.#leads as LeadTimes;
    return (
      general.predictor.predict(agent - from, q, load) * this.#proportionAt(agent, load.weight)
    );
  }

  #proportionAt(agent: number, weight: number): number {
    return weight === 1 ? 1 : proportionOf(this.#cells.cellOf(agent)?.behavior, weight);
  }
}
