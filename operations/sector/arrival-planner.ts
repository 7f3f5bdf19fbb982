import type { CellTable } from "../../actors/cell-table.ts";
import type { TurnTimings } from "../../actors/hooks.ts";
import type { PayloadReader } from "../../actors/messaging/payload-reader.ts";
import type { SharedPayloads } from "../../actors/messaging/shared-payloads.ts";
import type { TurnRunner } from "../../actors/turn-runner.ts";
import { proportionOf, weightOf } from "../../api/actor/behavior.ts";
import { ColdStart } from "../../coordination/cold-start.ts";
import {
  DEVICE_MARGIN_MS,
  DEVICES_PER_MS,
  isDeviceRow,
} from "../../coordination/device-traffic.ts";
import { PEOPLE } from "../../coordination/impedance-class.ts";
import { sectorsOfShard } from "../../coordination/placement.ts";
import {
  createPredictor,
  type Load,
  type Observation,
  type Predictor,
} from "../../coordination/prediction.ts";
import {
  FLAG_LATENCY_REPORTED,
  FLAG_PROCESSING_MEASURED,
  type Registry,
} from "../../coordination/registry.ts";
import { ReleaseCalendar } from "../../coordination/release-calendar.ts";
import { StallAllowance } from "../../coordination/stall-allowance.ts";
import { isPerson, timingClass } from "../../coordination/timing-class.ts";
import {
  FRAME_CREATED_F64,
  FRAME_SOURCE,
  FRAME_TYPE,
  FrameKind,
  frameKind,
} from "../../mailbox/frame.ts";
import { SLOT_FRAME } from "../../mailbox/layout.ts";
import {
  OperationFlag,
  ROW_CONFIDENCE,
  ROW_LEAD,
  ROW_PROCESSING,
  ROW_READY_ERROR,
  ROW_RELEASE_ERROR,
} from "../../mailbox/operation-frame.ts";
import type { ThreadContext } from "../../thread/context.ts";
import type { MeshPlan, ThreadView } from "../../thread/memory.ts";
import { longestStallMs } from "../../thread/stalls.ts";
import type { SectorOperation } from "./sector-operation.ts";
import { SelfReportedTiming } from "./self-reported-timing.ts";

/** Releases per thread and millisecond: about half of its capacity, because each is also answered. */
const RELEASES_PER_MS = 64;
/** The same for remote agents that hold. Their turns are suspended and resumed, which is twice the work. */
const REMOTE_RELEASES_PER_MS = RELEASES_PER_MS / 2;

/** How much earlier a large operation's messages are sent, ms. A short stall then delays no act. */
const LARGE_MARGIN_MS = 50;

/** A turn that began within this time of the send has not queued behind another, ms. */
const WAITED_MS = 5;

/** A thread's predictor, which covers the agents [from, to). */
export interface OpenPredictor {
  readonly predictor: Predictor;
  readonly from: number;
  readonly to: number;
}

/** Opens the estimates of a thread's agents. Any thread may read them; only the owning thread writes. */
export function openPredictor(plan: MeshPlan, view: ThreadView, thread: number): OpenPredictor {
  const { topology } = view;
  const sectors = sectorsOfShard(topology.sectors, plan.threads - 1, thread);
  const from = sectors.from * topology.agentsPerSector;
  const to = sectors.to * topology.agentsPerSector;
  const predictor = createPredictor({
    agents: to - from,
    classes: topology.classOf
      .subarray(from, to)
      .map((label, at) => timingClass(view.registry, from + at, label)),
    clusterOf: (agent) => Math.floor(agent / topology.agentsPerCluster),
    kind: plan.predictor,
    buffer: plan.memory.arrivals[thread],
  });
  return { predictor, from, to };
}

/** With fewer samples than this, an agent's estimate is unreliable. */
const KNOWN = 3;

/**
 * Whether to send to an agent that is predicted to be too slow. With few samples the prediction comes from its class or
 * from a cold start, and an agent that is never sent to is never measured. People are excluded, because a wasted
 * request costs them hours.
 */
export function isTried(samples: number, classIndex: number, availableMs: number): boolean {
  return samples < KNOWN && classIndex !== PEOPLE && availableMs > 0;
}

/**
 * Whether an agent in this process needs less than `availableMs` for its own work. If its lead time is longer all the
 * same, the rest is time spent waiting for its worker. The earliest T of a quorum always leaves out the agents that
 * were last in their worker's queue, so they are sent to at once instead of being skipped.
 */
export function waitsOnlyForWorker(
  registry: Registry,
  agent: number,
  availableMs: number,
): boolean {
  const flags = registry.flags[agent] & (FLAG_LATENCY_REPORTED | FLAG_PROCESSING_MEASURED);
  if (flags !== FLAG_PROCESSING_MEASURED) return false;
  return registry.processingMs[agent] * (1 + outstandingWork(registry, agent)) < availableMs;
}

/** Messages that an agent must finish before it starts another, according to its registry row. */
export function outstandingWork(registry: Registry, agent: number): number {
  const running = registry.currentSinceMs[agent] > 0 ? 1 : 0;
  return registry.queueDepth[agent] + registry.remoteQueueDepth[agent] + running;
}

/** The predictor input for a message with no queue ahead of it. */
const UNLADEN: Load = { tMs: 0, weight: 1, queuedWork: 0 };

/** An agent's own part of a lead is at most this many times its longest recent own delay. */
const OWN_DELAY_MARGIN = 1.5;
/** Decay of that longest delay per measurement. */
const OWN_DELAY_KEPT = 31 / 32;
/** Mean deviations above the median within which nearly all turns of an agent end. */
const SURE_SPREADS = 2;
/** A delay up to this may be just a garbage collection or a descheduled thread, ms. */
const NOISE_MS = 50;

/**
 * Whether a lead of `leadMs` exceeds `availableMs` only because agents have had to wait for their worker. The predictor
 * learns such waits, of the agent and of its class, so that operations which keep a worker busy are sent early enough.
 * They are no reason to leave an agent out.
 *
 * `index` is the agent's index in the predictor, and `q` the probability that the lead was predicted for.
 */
export function isDelayedByWorker(
  registry: Registry,
  agent: number,
  predictor: Predictor,
  index: number,
  q: number,
  leadMs: number,
  availableMs: number,
): boolean {
  if (!(availableMs > 0) || isPerson(registry, agent)) return false;
  const isRemote = (registry.flags[agent] & FLAG_LATENCY_REPORTED) !== 0;
  const usualMs = predictor.predict(index, q, UNLADEN);
  const turnMs = registry.processingMs[agent] + SURE_SPREADS * registry.processingSpreadMs[agent];
  const wayMs = registry.latencyMs[agent] + SURE_SPREADS * registry.latencySpreadMs[agent];
  const ownMs = Math.max(
    turnMs + (isRemote ? wayMs : 0),
    OWN_DELAY_MARGIN * registry.ownDelayMs[agent],
  );
  // Its own queue and the payload's weight count as they do in the lead.
  const needsMs = ownMs < usualMs ? (leadMs * ownMs) / usualMs : leadMs;
  return needsMs <= (isRemote ? availableMs : Math.max(availableMs, NOISE_MS));
}

/**
 * Outstanding work, in units of the message to be sent; `index` is the agent's index in the predictor. Before any
 * operation has been measured for an agent, its class is a poor guide, because other members may do different work. So
 * the queue is scaled by the agent's own turn times, if it has any.
 */
export function queuedWork(
  registry: Registry,
  agent: number,
  predictor: Predictor,
  index: number,
): number {
  const messages = outstandingWork(registry, agent);
  if (messages === 0 || predictor.samples(index) > 0) return messages;
  if ((registry.flags[agent] & FLAG_PROCESSING_MEASURED) === 0) return messages;
  const usualMs = predictor.predict(index, 0.5, UNLADEN);
  return messages * Math.min(1, registry.processingMs[agent] / Math.max(usualMs, 1e-3));
}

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
  readonly #calendar = new ReleaseCalendar(RELEASES_PER_MS);
  readonly #remoteCalendar = new ReleaseCalendar(REMOTE_RELEASES_PER_MS);
  #deviceCalendar: ReleaseCalendar | undefined;
  readonly #allowance = new StallAllowance();
  readonly #coldStart = new ColdStart();
  /** The agents' self-reported timings. */
  readonly selfReported: SelfReportedTiming;
  /** Called after an operation with each agent, other than a person, that it skipped as too slow. */
  onTooSlow: ((agent: number) => void) | undefined;
  #predictor: Predictor | undefined;
  #firstAgent = 0;
  #lastAgent = 0;

  constructor({ thread, cells, payloads, payloadReader, turnRunner }: ArrivalPlannerParts) {
    this.#thread = thread;
    this.#cells = cells;
    this.#payloads = payloads;
    this.#payloadReader = payloadReader;
    this.#turnRunner = turnRunner;
    this.selfReported = new SelfReportedTiming(thread, this);
  }

  /** Opens the estimates of this thread's agents, including what an earlier incarnation learned. */
  begin(): void {
    const { plan, view } = this.#thread;
    const { predictor, from, to } = openPredictor(plan, view, view.thread);
    this.#predictor = predictor;
    this.#firstAgent = from;
    this.#lastAgent = to;
    this.selfReported.begin(from, to);
  }

  /** The number of the agent's timing samples. */
  samples(agent: number): number {
    return this.#predictor?.samples(agent - this.#firstAgent) ?? 0;
  }

  /** Whether the agent has any timing samples. */
  knows(agent: number): boolean {
    return (this.#predictor?.samples(agent - this.#firstAgent) ?? 1) > 0;
  }

  /**
   * Plans one agent's message: fills its row and returns the send time, ms of the mesh clock. Infinity (skip) if that
   * time would be before the operation was created.
   */
  plan(part: SectorOperation, bit: number): number {
    const agent = part.firstAgent + bit;
    const load = this.#loadOf(part, agent);
    if (part.loads !== undefined) part.loads[bit] = load.queuedWork;
    const ownMs = this.#predict(agent, part.readyBy, load);
    const leadMs = ownMs + this.#allowance.ms;
    const { nowMs, view } = this.#thread;
    part.row(bit, ROW_PROCESSING, view.registry.processingMs[agent]);
    part.row(bit, ROW_LEAD, leadMs);
    const availableMs = part.arrivalMs - part.createdMs;
    // Decide by the agent's own lead, as main did when it chose T; the stall allowance only moves the send earlier.
    // Skipping for the allowance would skip all of the thread's agents, and its lateness would never be measured again.
    if (ownMs > availableMs) {
      const isHeldUp =
        part.has(OperationFlag.EARLIEST) && waitsOnlyForWorker(view.registry, agent, availableMs);
      if (!isHeldUp && !this.#isTried(agent, part.readyBy, ownMs, availableMs))
        return Number.POSITIVE_INFINITY;
      const leftMs = part.arrivalMs - nowMs;
      part.row(bit, ROW_LEAD, leftMs);
      part.row(bit, ROW_CONFIDENCE, this.#probabilityReady(agent, leftMs, load));
      return nowMs;
    }
    const sendAtMs = this.#reserve(part, agent, part.arrivalMs - leadMs);
    part.row(bit, ROW_LEAD, part.arrivalMs - sendAtMs);
    part.row(bit, ROW_CONFIDENCE, part.readyBy);
    return sendAtMs;
  }

  /**
   * An agent that holds loses nothing by an early message. So a large operation is sent early, by a cold thread even
   * more so, and a device is sent to at once if there is no time for its margin.
   */
  #reserve(part: SectorOperation, agent: number, plannedMs: number): number {
    const { view, plan, nowMs, releases } = this.#thread;
    if (!part.holds) return this.#calendar.reserve(plannedMs, nowMs);
    const dueInMs = Math.max(0, plannedMs - nowMs);
    const marginMs = part.has(OperationFlag.LARGE) ? Math.min(LARGE_MARGIN_MS, dueInMs) : 0;
    const coldMs = this.#coldStart.earlierMs(part.operation, dueInMs, releases.size);
    const dueMs = plannedMs - Math.max(marginMs, coldMs);
    if (!isDeviceRow(view.topology, view.registry, agent)) {
      const isRemote = (view.registry.flags[agent] & FLAG_LATENCY_REPORTED) !== 0;
      return (isRemote ? this.#remoteCalendar : this.#calendar).reserve(dueMs, nowMs);
    }
    this.#deviceCalendar ??= new ReleaseCalendar(Math.ceil(DEVICES_PER_MS / (plan.threads - 1)));
    const earlyMs = dueMs - (part.arrivalMs - dueMs) / 2 - DEVICE_MARGIN_MS;
    return this.#deviceCalendar.reserve(earlyMs, nowMs, Math.min(dueMs, nowMs));
  }

  #isTried(agent: number, q: number, leadMs: number, availableMs: number): boolean {
    const { registry } = this.#thread.view;
    const predictor = this.#predictor as Predictor;
    const index = agent - this.#firstAgent;
    return (
      isTried(predictor.samples(index), timingClass(registry, agent), availableMs) ||
      isDelayedByWorker(registry, agent, predictor, index, q, leadMs, availableMs)
    );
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
    part.row(bit, ROW_READY_ERROR, nowMs - (part.arrivalMs || part.createdMs));
    if (part.arrivalMs > 0) this.#learn(part, bit, nowMs, this.#turnRunner.times.lastMs);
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
    for (let at = 0; at < rows.length; at += stride) {
      if (Number.isNaN(rows[at + ROW_RELEASE_ERROR])) continue;
      all++;
      // NaN (not READY yet) counts as late too.
      if (!(rows[at + ROW_READY_ERROR] <= 0)) late++;
    }
    const whole = this.#lastAgent - this.#firstAgent;
    this.#allowance.observe(late, all, 1 - part.readyBy, all / whole);
    if (all > 0) this.#coldStart.finished(all / whole);
    this.#reportTooSlow(part);
  }

  #reportTooSlow(part: SectorOperation): void {
    for (let bit = 0; bit < part.agents; bit++) {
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
    if (this.#coldStart.distorts(part.operation) && this.samples(agent) >= KNOWN) return;
    const queuedWork = part.loads?.[bit] ?? 0;
    const { threadDoubles } = this.#thread.view;
    const isAlone = turnMs !== undefined && queuedWork === 0;
    const waitedMs = isAlone
      ? nowMs - sentMs - turnMs
      : longestStallMs(threadDoubles, sentMs, nowMs);
    if (queuedWork === 0) this.selfReported.seen(agent, "operation", nowMs - sentMs);
    this.observe(agent, nowMs - sentMs, this.#weightAt(part, agent), queuedWork, waitedMs);
  }

  /**
   * Learns from the message in `slot`, whose turn began at `sinceMs`. An ask from outside that did not queue is as good
   * a sample as an operation.
   */
  answered(agent: number, slot: number, sinceMs: number): void {
    const { view, nowMs } = this.#thread;
    const { words, doubles } = view.custody;
    const at = slot + SLOT_FRAME;
    if (frameKind(words[at + FRAME_TYPE]) !== FrameKind.ASK) return;
    if (words[at + FRAME_SOURCE] !== view.topology.orchestrator) return;
    const createdMs = doubles[(at >>> 1) + FRAME_CREATED_F64];
    if (sinceMs - createdMs >= WAITED_MS) return;
    const behavior = this.#cells.cellOf(agent)?.behavior;
    // The turn no longer has the message, so decode it again, but only if the behavior weighs messages.
    const message = behavior?.weigh && this.#payloadReader.decodeAt(words, view.custody.bytes, at);
    const waitedMs = nowMs - createdMs - this.#turnRunner.times.lastMs;
    this.selfReported.seen(agent, "ask", nowMs - createdMs);
    this.observe(agent, nowMs - createdMs, weightOf(behavior, message), 0, waitedMs);
  }

  /** The payload's weight for this agent: the caller's value, else that of the behavior's `weigh`. */
  #weightAt(part: SectorOperation, agent: number): number {
    if (part.weight !== 1) return part.weight;
    const { view } = this.#thread;
    const behavior = this.#cells.cellOf(agent)?.behavior;
    if (behavior?.weigh === undefined) return 1;
    let weight = part.weights.get(behavior);
    if (weight === undefined) {
      weight = weightOf(
        behavior,
        this.#payloads.messageAt(view.custody.words, part.slot + SLOT_FRAME),
      );
      part.weights.set(behavior, weight);
    }
    return weight;
  }

  /**
   * Notes that an agent was READY `delayMs` after a message of `weight` was sent to it, of which it waited `waitedMs`
   * for its worker.
   */
  observe(agent: number, delayMs: number, weight: number, queuedWork: number, waitedMs = 0): void {
    if (agent < this.#firstAgent || agent >= this.#lastAgent) return;
    const seen = this.#observation;
    seen.tMs = this.#thread.nowMs;
    seen.weight = weight;
    seen.queuedWork = queuedWork;
    const proportion = this.#proportionAt(agent, weight);
    seen.delayMs = delayMs / proportion;
    const { ownDelayMs } = this.#thread.view.registry;
    const ownMs = (delayMs - waitedMs) / proportion / (1 + queuedWork);
    const keptMs = ownDelayMs[agent] * OWN_DELAY_KEPT;
    ownDelayMs[agent] = ownMs > keptMs ? ownMs : keptMs;
    this.#predictor?.observe(agent - this.#firstAgent, seen);
  }

  #loadOf(part: SectorOperation, agent: number): Load {
    const load = this.#load;
    load.tMs = this.#thread.nowMs;
    load.weight = this.#weightAt(part, agent);
    const { registry } = this.#thread.view;
    const predictor = this.#predictor;
    load.queuedWork =
      predictor === undefined
        ? outstandingWork(registry, agent)
        : queuedWork(registry, agent, predictor, agent - this.#firstAgent);
    return load;
  }

  #probabilityReady(agent: number, availableMs: number, load: Load): number {
    const usualMs = availableMs / this.#proportionAt(agent, load.weight);
    return this.#predictor?.probabilityReady(agent - this.#firstAgent, usualMs, load) ?? 0;
  }

  #predict(agent: number, q: number, load: Load): number {
    const usualMs = this.#predictor?.predict(agent - this.#firstAgent, q, load) ?? 0;
    return usualMs * this.#proportionAt(agent, load.weight);
  }

  #proportionAt(agent: number, weight: number): number {
    return weight === 1 ? 1 : proportionOf(this.#cells.cellOf(agent)?.behavior, weight);
  }
}
