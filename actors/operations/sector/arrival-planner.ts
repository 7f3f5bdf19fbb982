import { proportionOf, weightOf } from "../../../api/actor/behavior.ts";
import { ColdStart } from "../../../coordination/planning/cold-start.ts";
import { ConnectionTurns } from "../../../coordination/planning/connection-wait.ts";
import {
  DEVICE_MARGIN_MS,
  DEVICES_PER_MS,
  isDeviceRow,
} from "../../../coordination/planning/device-traffic.ts";
import { ReleaseCalendar } from "../../../coordination/planning/release-calendar.ts";
import { coldnessAfter } from "../../../coordination/planning/slowdown.ts";
import { StallAllowance } from "../../../coordination/planning/stall-allowance.ts";
import {
  remoteSendsPerMs,
  SENDS_PER_MS,
  WAKE_MS,
} from "../../../coordination/planning/worker-capacity.ts";
import type { Load, Observation } from "../../../coordination/prediction/prediction.ts";
import { FLAG_LATENCY_REPORTED } from "../../../coordination/registry/registry.ts";
import { isPerson } from "../../../coordination/registry/timing-class.ts";
import { isNamedRow } from "../../../coordination/topology/topology.ts";
import { FrameKind } from "../../../mailbox/frame.ts";
import * as Frame from "../../../mailbox/frame-fields.ts";
import { CONTROL_COLDNESS_F64, SLOT_FRAME } from "../../../mailbox/layout.ts";
import {
  OperationFlag,
  ROW_CONFIDENCE,
  ROW_LEAD,
  ROW_PROCESSING,
  ROW_READY_ERROR,
  ROW_RELEASE_ERROR,
} from "../../../mailbox/operation-frame.ts";
import type { CellTable } from "../../cell-table.ts";
import type { TurnTimings } from "../../hooks.ts";
import type { PayloadReader } from "../../messaging/payload-reader.ts";
import type { SharedPayloads } from "../../sending/shared-payloads.ts";
import type { ThreadContext } from "../../thread/context.ts";
import { contentionOf } from "../../thread/slowdown.ts";
import { longestStallMs } from "../../thread/stalls.ts";
import type { TurnRunner } from "../../turns/turn-runner.ts";
import { KNOWN, LeadTimes, queuedWork, waitsOnlyForWorker } from "./lead-times.ts";
import type { SectorOperation } from "./sector-operation.ts";
import { SelfReportedTiming } from "./self-reported-timing.ts";
import { type TimedAction, timedActionOf } from "./timed-action.ts";

/** How much earlier a large operation's messages are sent, ms. A short stall then delays no act. */
const LARGE_MARGIN_MS = 50;

/** The lead time of an action that has no `prepare` or is not measured yet, if T allows it, ms. */
const EARLY_MS = 30_000;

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
  readonly #calendar = new ReleaseCalendar(SENDS_PER_MS);
  readonly #remoteCalendar: ReleaseCalendar;
  #deviceCalendar: ReleaseCalendar | undefined;
  /** The operation that has filled that calendar, which each further device would search in vain. */
  #overbooked = -1;
  readonly #connectionTurns = new ConnectionTurns();
  readonly #allowance = new StallAllowance();
  readonly #coldStart = new ColdStart();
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
    this.#remoteCalendar = new ReleaseCalendar(remoteSendsPerMs(thread.plan));
    this.selfReported = new SelfReportedTiming(thread, this);
  }

  /** Opens the estimates of this thread's agents, including what an earlier incarnation learned. */
  begin(): void {
    const { plan, view } = this.#thread;
    this.#leads = new LeadTimes(plan, view, view.thread);
    this.selfReported.begin(this.#leads.from, this.#leads.to);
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
    const availableMs = part.arrivalMs - part.createdMs;
    // Decide by the agent's own lead, as main did when it chose T; the stall allowance only moves the send earlier.
    // Skipping for the allowance would skip all of the thread's agents, and its lateness would never be measured again.
    const isLate = ownMs > availableMs;
    const isSkipped =
      isLate &&
      !(
        part.has(OperationFlag.EARLIEST) && waitsOnlyForWorker(view.registry, agent, availableMs)
      ) &&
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
    const turnsMs = this.#connectionTurns.earlierMs(part.operation, view.registry, agent);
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
   * An agent that holds loses nothing by an early message. So a large operation is sent early, by a thread that is cold
   * or short of processor time even more so, and a device is sent to at once if there is no time for its margin.
   */
  #reserve(part: SectorOperation, agent: number, plannedMs: number): number {
    const { view, plan, nowMs } = this.#thread;
    if (!part.holds) return this.#calendar.reserve(plannedMs, nowMs);
    const contention = contentionOf(view);
    const dueInMs = Math.max(0, plannedMs - nowMs);
    const isLarge = part.has(OperationFlag.LARGE);
    const idleMarginMs = isLarge ? LARGE_MARGIN_MS : 0;
    const marginMs = Math.min(idleMarginMs + contention * (idleMarginMs + WAKE_MS), dueInMs);
    const coldMs = this.#coldStart.earlierMs(part.operation, dueInMs, isLarge);
    const dueMs = plannedMs - Math.max(marginMs, coldMs);
    if (!isDeviceRow(view.topology, view.registry, agent)) {
      const isRemote = (view.registry.flags[agent] & FLAG_LATENCY_REPORTED) !== 0;
      const calendar = isRemote ? this.#remoteCalendar : this.#calendar;
      return calendar.reserve(dueMs, nowMs, dueMs, 1 + contention);
    }
    this.#deviceCalendar ??= new ReleaseCalendar(Math.ceil(DEVICES_PER_MS / (plan.threads - 1)));
    const earlyMs = dueMs - (part.arrivalMs - dueMs) / 2 - DEVICE_MARGIN_MS;
    const atOnceMs = Math.min(dueMs, nowMs);
    if (part.operation === this.#overbooked) return atOnceMs;
    const sendAtMs = this.#deviceCalendar.reserve(earlyMs, nowMs, atOnceMs);
    if (sendAtMs === atOnceMs && earlyMs > nowMs + DEVICE_MARGIN_MS)
      this.#overbooked = part.operation;
    return sendAtMs;
  }

  /** Records a send: its deviation from the plan, and the agent's queue at that moment. */
  released(part: SectorOperation, bit: number, nowMs: number): void {
    if (part.rows === undefined || part.arrivalMs === 0) return;
    const errorMs = nowMs - (part.arrivalMs - part.at(bit, ROW_LEAD));
    part.row(bit, ROW_RELEASE_ERROR, errorMs);
    const load = this.#loadOf(part, part.firstAgent + bit);
    if (part.loads !== undefined) part.loads[bit] = load.queuedWork;
  }

  /** Records an arrival: the agent is READY or in CONFLICT. */
  arrived(part: SectorOperation, bit: number, nowMs: number): void {
    const extras =
      part.arrivalMs > 0 ? this.#cells.cellOf(part.firstAgent + bit)?.extras : undefined;
    const readyMs = extras?.readyMs ?? nowMs;
    // Of a remote system that has waited for T and gives no time, it is known only that it was READY by then.
    part.row(
      bit,
      ROW_READY_ERROR,
      (readyMs || part.arrivalMs) - (part.arrivalMs || part.createdMs),
    );
    if (part.arrivalMs === 0 || Number.isNaN(readyMs)) return;
    const othersMs = nowMs - readyMs + (extras?.queue?.totalMs(nowMs) ?? 0);
    this.#learn(part, bit, nowMs - othersMs, Math.max(0, this.#turnRunner.times.lastMs - othersMs));
  }

  /** The agent ran out of time, with or without a turn. The elapsed time is learned as a lower bound. */
  gaveUp(part: SectorOperation, bit: number, nowMs: number): void {
    if (part.arrivalMs > 0) this.#learn(part, bit, nowMs, undefined);
  }

  /** Updates the stall allowance from the number of late agents in a finished part, whatever the cause. */
  closed(part: SectorOperation): void {
    const { rows, stride } = part;
    if (rows === undefined || part.arrivalMs === 0) return;
    let all = 0;
    let late = 0;
    for (let bit = part.nextBit(0); bit < part.agents; bit = part.nextBit(bit + 1)) {
      const at = bit * stride;
      if (Number.isNaN(rows[at + ROW_RELEASE_ERROR])) continue;
      all++;
      // NaN (not READY yet) counts as late too.
      if (!(rows[at + ROW_READY_ERROR] <= 0)) late++;
    }
    const { from, to } = this.#leads as LeadTimes;
    const whole = to - from;
    this.#allowance.observe(late, all, 1 - part.readyBy, all / whole);
    this.#coldStart.finished(all / whole);
    const { controlDoubles } = this.#thread.view;
    const coldness = controlDoubles[CONTROL_COLDNESS_F64];
    controlDoubles[CONTROL_COLDNESS_F64] = coldnessAfter(coldness, all / whole);
    this.#reportTooSlow(part);
  }

  #reportTooSlow(part: SectorOperation): void {
    for (let bit = part.nextBit(0); bit < part.agents; bit = part.nextBit(bit + 1)) {
      const agent = part.firstAgent + bit;
      const wasTooSlow =
        part.at(bit, ROW_LEAD) > part.arrivalMs - part.createdMs && part.progress.isSkipped(bit);
      if (!wasTooSlow || isPerson(this.#thread.view.registry, agent)) continue;
      this.selfReported.unseen(agent);
      this.onTooSlow?.(agent);
    }
  }

  /** `turnMs` is the agent's own time in the turn, where it has completed one. */
  #learn(part: SectorOperation, bit: number, nowMs: number, turnMs: number | undefined): void {
    const releaseError = part.at(bit, ROW_RELEASE_ERROR);
    // The send time is unknown: it was sent by a previous worker, or never.
    if (Number.isNaN(releaseError)) return;
    const sentMs = part.arrivalMs - part.at(bit, ROW_LEAD) + releaseError;
    const agent = part.firstAgent + bit;
    if (this.samples(agent) >= KNOWN && this.#coldStart.distorts(part.operation)) return;
    const queuedWork = part.loads?.[bit] ?? 0;
    const { threadDoubles } = this.#thread.view;
    const isAlone = turnMs !== undefined && queuedWork === 0;
    const waitedMs = isAlone
      ? nowMs - sentMs - turnMs
      : longestStallMs(threadDoubles, sentMs, nowMs);
    const delayMs = this.#deviceDelayMs(part, agent) || nowMs - sentMs;
    const action = this.#actionAt(part, agent);
    if (action === undefined) {
      if (queuedWork === 0) this.selfReported.seen(agent, "operation", delayMs);
      this.observe(agent, delayMs, this.#weightAt(part, agent), queuedWork, waitedMs);
    } else if (action.prepares && (queuedWork === 0 || turnMs !== undefined)) {
      // Behind other calls, only its own turn says anything about the action.
      const seen = this.#seen(queuedWork === 0 ? delayMs : (turnMs as number), 1, 0);
      const ownMs = Math.min(delayMs, turnMs ?? delayMs - waitedMs);
      this.#leads?.observeAction(agent, action, seen, ownMs);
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
    const { prepareMs, measured } = this.#cells.cellOf(agent)?.extras ?? {};
    const ownMs = prepareMs ?? measured?.processingMs ?? Number.NaN;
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
    const queuedMs = extras?.queue?.totalMs(nowMs) ?? 0;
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
   * Notes that an agent was READY `delayMs` after a message of `weight` was sent to it, of which it waited `waitedMs`
   * for its worker.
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
