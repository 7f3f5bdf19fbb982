/** Lead times, and the rule for skipping an agent. A worker plans with them, and main forecasts with the same code. */

import type { MeshPlan, ThreadView } from "../../actors/thread/memory.ts";
import { arrivalColumns } from "../../base/coordination/prediction/arrival-columns.ts";
import {
  ActionEstimates,
  type Estimates,
  Evidence,
  forgetArrivals,
  forgetClusterArrivals,
} from "../../base/coordination/prediction/estimates.ts";
import {
  createPredictor,
  type Load,
  type Observation,
  type Predictor,
} from "../../base/coordination/prediction/prediction.ts";
import {
  FLAG_LATENCY_REPORTED,
  FLAG_PROCESSING_MEASURED,
  type Registry,
} from "../../base/coordination/registry/registry.ts";
import { isPerson, timingClass } from "../../base/coordination/registry/timing-class.ts";
import { type IndexRange, sectorsOfWorker } from "../../base/coordination/topology/placement.ts";
import type { TimedAction } from "./timed-action.ts";

/** With fewer samples than this, an agent's estimate is unreliable. */
export const KNOWN = 3;
/** Heartbeat periods for which a measurement is a reason to avoid an agent. */
export const FRESH_HEARTBEATS = 2;
/** Operations in a row that may skip an agent on the same measurements. */
const MAX_SKIPS = 2;
/** A measurement that is shorter than an estimate by more than this factor does not support it. */
export const SUPPORT_FACTOR = 2;
/** The lead time of an action without `prepare` at an idle agent, ms. */
const DELIVERY_MS = 1;

/** The predictor input for a message with no queue ahead of it. */
const UNLADEN: Load = { tMs: 0, weight: 1, queuedWork: 0 };

/** An agent's own part of a lead is at most this many times its longest recent own delay. */
const OWN_DELAY_MARGIN = 1.5;
/** Decay of that longest delay per measurement. */
const OWN_DELAY_KEPT = 31 / 32;
/** A lead time of more than this many times that delay is learned again from scratch. */
const UNFOUNDED_FACTOR = 4;
/** Mean deviations above the median within which nearly all turns of an agent end. */
const SURE_SPREADS = 2;
/** A delay up to this may be just a garbage collection or a descheduled thread, ms. */
const NOISE_MS = 50;

/** A thread's predictor, which covers the agents [from, to). */
export interface OpenPredictor extends IndexRange {
  readonly predictor: Predictor;
}

/** Opens a thread's general predictor. Any thread may read it; only the owning thread writes. */
export function openPredictor(plan: MeshPlan, view: ThreadView, thread: number): OpenPredictor {
  const { topology } = view;
  const sectors = sectorsOfWorker(topology.sectors, plan.threads - 1, thread);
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

/**
 * Whether an agent in this process usually needs less than `availableMs`. The earliest T of a quorum is too early for the
 * widest margins, and such an agent is sent to at once instead of being skipped.
 */
export function isUsuallyInTime(registry: Registry, agent: number, availableMs: number): boolean {
  const flags = registry.flags[agent] & (FLAG_LATENCY_REPORTED | FLAG_PROCESSING_MEASURED);
  if (flags !== FLAG_PROCESSING_MEASURED) return false;
  return registry.processingMs[agent] * (1 + outstandingWork(registry, agent)) < availableMs;
}

/** Messages that an agent must finish before it starts another, according to its registry row. */
export function outstandingWork(registry: Registry, agent: number): number {
  const running = registry.currentSinceMs[agent] > 0 ? 1 : 0;
  return registry.queueDepth[agent] + registry.remoteQueueDepth[agent] + running;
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

/** An agent whose lead time exceeds the time until T. Times are ms. */
export interface Shortfall {
  readonly agent: number;
  /** Undefined unless it is a named agent that holds for T. */
  readonly action: TimedAction | undefined;
  /** The probability that `leadMs` was predicted for. */
  readonly q: number;
  readonly leadMs: number;
  readonly availableMs: number;
  readonly nowMs: number;
}

/**
 * The estimates of one worker's agents. Any thread may read them; only that worker calls the methods that learn.
 *
 * A named agent's action at T is predicted from measurements of that action alone. Everything else, such as a fixed
 * agent's turn or a delegated call, shares the agent's general estimate.
 */
export class LeadTimes {
  /** It covers the agents [from, to). */
  readonly from: number;
  readonly to: number;
  readonly general: Estimates;
  readonly #actions: ActionEstimates;
  readonly #registry: Registry;
  readonly #freshMs: number;
  /** Discards an agent's general estimate; undefined for the simpler predictors. */
  readonly #forget: ((index: number) => void) | undefined;
  /** Discards the priors of the cluster of the agent with this index; undefined in the same cases. */
  readonly #forgetCluster: ((index: number) => void) | undefined;
  readonly #memory: SharedArrayBuffer;
  readonly #weighed: Load = { tMs: 0.5, weight: 0.5, queuedWork: 0.5 };

  constructor(plan: MeshPlan, view: ThreadView, thread: number) {
    const { predictor, from, to } = openPredictor(plan, view, thread);
    const memory = plan.memory.estimates[thread];
    this.from = from;
    this.to = to;
    this.general = { predictor, evidence: new Evidence(memory.evidence, to - from) };
    this.#actions = new ActionEstimates(memory, to - from);
    if (plan.predictor === "arrival") {
      const columns = arrivalColumns(plan.memory.arrivals[thread], to - from);
      this.#forget = (index) => forgetArrivals(columns, index);
      this.#forgetCluster = (index) =>
        forgetClusterArrivals(columns, Math.floor(index / view.topology.agentsPerCluster));
    }
    this.#memory = plan.memory.arrivals[thread];
    this.#registry = view.registry;
    this.#freshMs = FRESH_HEARTBEATS * plan.heartbeatMs;
  }

  /** Discards all that is known of a fixed agent, because it has left. */
  forget(agent: number): void {
    const index = agent - this.from;
    const { predictor, evidence } = this.general;
    evidence.forget(index);
    if (this.#forget !== undefined) this.#forget(index);
    // The simpler predictors have only a row for each agent.
    else
      new Uint8Array(this.#memory, index * predictor.bytesPerAgent, predictor.bytesPerAgent).fill(
        0,
      );
  }

  /** Discards what the agents of this agent's cluster have shown of a new one, because the cluster has left. */
  forgetClusterOf(agent: number): void {
    this.#forgetCluster?.(agent - this.from);
  }

  /** Whether the agent has been measured often enough in an action for its lead time to be relied on. */
  knowsAction(agent: number, action: TimedAction): boolean {
    return (this.#measuredIn(agent, action)?.predictor.samples(agent - this.from) ?? 0) >= KNOWN;
  }

  /** The `q` quantile of the time until the agent is READY for an action, ms: its backlog, delivery and `prepare`. */
  actionLeadMs(agent: number, action: TimedAction, q: number, nowMs: number): number {
    const ownMs = this.#predictorOf(agent, action)?.predict(agent - this.from, q, UNLADEN);
    return (
      this.#backlogMs(agent, nowMs) +
      Math.min(ownMs ?? DELIVERY_MS, this.#longestGuessMs(agent, action))
    );
  }

  /** A device's first estimate is from its join, often with a whole fleet. Its heartbeats are more recent, ms. */
  #longestGuessMs(agent: number, action: TimedAction): number {
    const { flags, latencyMs, prepareMs, processingMs } = this.#registry;
    if ((flags[agent] & FLAG_LATENCY_REPORTED) === 0 || this.knowsAction(agent, action))
      return Number.POSITIVE_INFINITY;
    const measuredMs = this.#measuredIn(agent, action)?.evidence.delayMs[agent - this.from] ?? 0;
    const readyMs = 2 * latencyMs[agent] + (prepareMs[agent] || processingMs[agent]);
    return SUPPORT_FACTOR * Math.max(measuredMs, readyMs) + NOISE_MS;
  }

  /** The inverse: the probability that it is READY within `availableMs`. */
  actionProbability(
    agent: number,
    action: TimedAction,
    availableMs: number,
    nowMs: number,
  ): number {
    const leftMs = availableMs - this.#backlogMs(agent, nowMs);
    const predictor = this.#predictorOf(agent, action);
    return predictor?.probabilityReady(agent - this.from, leftMs, UNLADEN) ?? Number(leftMs > 0);
  }

  /**
   * Whether to skip an agent that is predicted to be too slow. An agent that is not sent to is not measured, so a skip
   * needs a recent measurement that supports it. People need none, because a wasted request costs them hours.
   */
  isSkipped(shortfall: Shortfall): boolean {
    const { agent, action, q, leadMs, availableMs, nowMs } = shortfall;
    const registry = this.#registry;
    if (!(availableMs > 0) || isPerson(registry, agent)) return true;
    const index = agent - this.from;
    const estimates = this.#estimatesOf(agent, action);
    if (estimates.evidence.skips[index] >= MAX_SKIPS) return false;
    const isRemote = (registry.flags[agent] & FLAG_LATENCY_REPORTED) !== 0;
    const allowedMs = isRemote ? availableMs : Math.max(availableMs, NOISE_MS);
    const latestMs = SUPPORT_FACTOR * this.#latestMs(estimates, agent, nowMs);
    if (action !== undefined) {
      const ownMs = leadMs - this.#backlogMs(agent, nowMs);
      const provenMs = estimates === this.general ? 0 : Math.min(ownMs, latestMs);
      return this.#provenBacklogMs(agent, nowMs) + provenMs > allowedMs;
    }
    // An awaited call may have waited for a busy worker, which is no reason to skip. The agent's queue and the payload's
    // weight count as they do in the lead.
    const usualMs = estimates.predictor.predict(index, q, UNLADEN);
    const ownMs = Math.min(latestMs, this.#longestOwnMs(agent, isRemote));
    return (ownMs < usualMs ? (leadMs * ownMs) / usualMs : leadMs) > allowedMs;
  }

  /** Records whether an operation skips the agent as too slow, or sends to it. */
  planned(agent: number, action: TimedAction | undefined, isSkipped: boolean): void {
    const { skips } = this.#estimatesOf(agent, action).evidence;
    const index = agent - this.from;
    if (isSkipped) skips[index] = Math.min(MAX_SKIPS, skips[index] + 1);
    else if (skips[index] !== 0) skips[index] = 0;
  }

  /** Learns a general delay, of which the agent itself needed `ownMs` for each message, ms. */
  observe(agent: number, seen: Observation, ownMs: number): void {
    const { predictor } = this.general;
    const index = agent - this.from;
    const { ownDelayMs } = this.#registry;
    const keptMs = ownDelayMs[agent] * OWN_DELAY_KEPT;
    ownDelayMs[agent] = ownMs > keptMs ? ownMs : keptMs;
    // Stored estimates may include long waits for a worker, which would take dozens of operations to fade.
    const longestMs = Math.max(ownDelayMs[agent], seen.delayMs);
    const isUnfounded =
      predictor.samples(index) > 1 &&
      predictor.predict(index, 0.95, UNLADEN) > UNFOUNDED_FACTOR * longestMs + NOISE_MS;
    if (isUnfounded) this.#forget?.(index);
    predictor.observe(index, seen);
    let weightFactor = 1;
    if (seen.weight !== 1) {
      this.#weighed.weight = seen.weight;
      this.#weighed.queuedWork = 0;
      weightFactor =
        predictor.predict(index, 0.5, this.#weighed) / predictor.predict(index, 0.5, UNLADEN) || 1;
    }
    this.#measured(this.general, agent, ownMs / weightFactor, seen.tMs);
  }

  /** Learns a delay of an action at an idle agent, of which the agent itself needed `ownMs`, ms. */
  observeAction(agent: number, action: TimedAction, seen: Observation, ownMs: number): void {
    const estimates = this.#actions.claim(action.key, seen.tMs);
    estimates.predictor.observe(agent - this.from, seen);
    this.#measured(estimates, agent, ownMs, seen.tMs);
  }

  /** Takes a probe that is not learned from as evidence for the general estimate, if it supports that. */
  confirm(agent: number, delayMs: number, nowMs: number): void {
    const usualMs = this.general.predictor.predict(agent - this.from, 0.5, UNLADEN);
    if (SUPPORT_FACTOR * delayMs >= usualMs) this.#measured(this.general, agent, delayMs, nowMs);
  }

  #measured({ evidence }: Estimates, agent: number, delayMs: number, nowMs: number): void {
    const index = agent - this.from;
    evidence.measuredMs[index] = nowMs;
    evidence.delayMs[index] = delayMs;
    evidence.latencyMs[index] = this.#registry.latencyMs[agent];
    evidence.skips[index] = 0;
  }

  /** The latest delay, less what heartbeats show the round trip to have gained since, ms; 0 if it proves nothing. */
  #latestMs({ predictor, evidence }: Estimates, agent: number, nowMs: number): number {
    const index = agent - this.from;
    const measuredMs = evidence.measuredMs[index];
    const isFresh = measuredMs > 0 && nowMs - measuredMs <= this.#freshMs;
    if (!isFresh || predictor.samples(index) < KNOWN) return 0;
    const gainedMs = 2 * Math.max(0, evidence.latencyMs[index] - this.#registry.latencyMs[agent]);
    return Math.max(0, evidence.delayMs[index] - gainedMs);
  }

  /** The time within which nearly all of the agent's recent turns have ended, without waits for its worker, ms. */
  #longestOwnMs(agent: number, isRemote: boolean): number {
    const registry = this.#registry;
    const turnMs = registry.processingMs[agent] + SURE_SPREADS * registry.processingSpreadMs[agent];
    const wayMs = registry.latencyMs[agent] + SURE_SPREADS * registry.latencySpreadMs[agent];
    return Math.max(turnMs + (isRemote ? wayMs : 0), OWN_DELAY_MARGIN * registry.ownDelayMs[agent]);
  }

  /** The expected time until the agent's running and queued messages are done, at most `mostMs` for each, ms. */
  #backlogMs(agent: number, nowMs: number, mostMs = Number.POSITIVE_INFINITY): number {
    const messages = outstandingWork(this.#registry, agent);
    if (messages === 0) return 0;
    const { predictor } = this.general;
    const index = agent - this.from;
    const callMs = predictor.samples(index) > 0 ? predictor.predict(index, 0.5, UNLADEN) : 0;
    const eachMs = Math.min(mostMs, Math.max(callMs, this.#registry.processingMs[agent]));
    return messages * eachMs - Math.min(eachMs, this.#runningMs(agent, nowMs));
  }

  /** The same as far as the running message supports it. The usual time may be that of quite different actions. */
  #provenBacklogMs(agent: number, nowMs: number): number {
    return this.#backlogMs(agent, nowMs, SUPPORT_FACTOR * this.#runningMs(agent, nowMs));
  }

  #runningMs(agent: number, nowMs: number): number {
    const sinceMs = this.#registry.currentSinceMs[agent];
    return sinceMs > 0 ? Math.max(0, nowMs - sinceMs) : 0;
  }

  #measuredIn(agent: number, action: TimedAction): Estimates | undefined {
    const estimates = action.prepares ? this.#actions.find(action.key) : undefined;
    return estimates?.predictor.samples(agent - this.from) ? estimates : undefined;
  }

  #estimatesOf(agent: number, action: TimedAction | undefined): Estimates {
    return (action && this.#measuredIn(agent, action)) ?? this.general;
  }

  /** Until an action is measured, the general estimate is the best guess. A plain action needs none. */
  #predictorOf(agent: number, action: TimedAction): Predictor | undefined {
    return action.prepares ? this.#estimatesOf(agent, action).predictor : undefined;
  }
}
