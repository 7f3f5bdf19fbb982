import { proportionOf, type Weighing, weightOf } from "../../api/actor/behavior.ts";
import type { Forecast } from "../../api/mesh/operation-api.ts";
import { DEVICE_MARGIN_MS, deviceTrafficMs } from "../../coordination/device-traffic.ts";
import { probabilityAt } from "../../coordination/margin-curve.ts";
import type { Load, Predictor } from "../../coordination/prediction.ts";
import { PRESENT, UNCONFIRMED } from "../../coordination/presence.ts";
import { FLAG_LATENCY_REPORTED, FLAG_PROCESSING_MEASURED } from "../../coordination/registry.ts";
import {
  agentsFor,
  earliestArrivalMs,
  expectedReady,
  quorumProbability,
} from "../../coordination/schedule.ts";
import { isPerson, timingClass } from "../../coordination/timing-class.ts";
import type { MeshPlan, ThreadView } from "../../thread/memory.ts";
import {
  isDelayedByWorker,
  isTried,
  openPredictor,
  outstandingWork,
  queuedWork,
  waitsOnlyForWorker,
} from "../sector/arrival-planner.ts";
import type { GatherSettings, OperationPlan } from "./operation-plan.ts";
import { countSkips, endedReason, type Skip, skipPlan, unroutable } from "./skips.ts";

/** Dispatch overhead of an operation before lead times count, ms: a fixed part, and a part per agent. */
const DISPATCH_MS = 2;
const DISPATCH_MS_AN_AGENT = 1e-4;

const MEASURED = FLAG_LATENCY_REPORTED | FLAG_PROCESSING_MEASURED;

/** Mean deviations above the median that cover nearly all samples. */
const SURE_SPREADS = 2;
/** The .90 and .99 quantiles of a normal distribution, relative to its .95 quantile. */
const NORMAL_90 = 0.78;
const NORMAL_99 = 1.41;

/** The input of a forecast. */
export interface Question {
  readonly agents: Int32Array;
  readonly nowMs: number;
  readonly readyBy: number;
  readonly weight: number;
  readonly payload: unknown;
  readonly quorum: number;
  /** READY within this time after T counts, ms. */
  readonly windowMs: number;
  /** No turn begins later than this after `nowMs`, ms. */
  readonly ttlMs: number;
}

/**
 * Predicts operations from the per-agent estimates that the workers keep in shared memory. Reading them involves no
 * agent and works while workers hang.
 */
export class Forecasts {
  readonly #view: ThreadView;
  readonly #predictors: readonly (Predictor | undefined)[];
  readonly #firstAgents: readonly number[];
  #weighed = { payload: undefined as unknown, weights: new Map<object, number>() };
  readonly #load: Load = { tMs: 0, weight: 1, queuedWork: 0 };

  readonly #behaviorOf: (agent: number) => Weighing | undefined;

  /** `behaviors` are indexed by module, and supply message weights. */
  constructor(plan: MeshPlan, view: ThreadView, behaviors: readonly Weighing[]) {
    this.#view = view;
    this.#behaviorOf = (agent) => behaviors[plan.moduleOf?.[agent] ?? 0];
    const opened = Array.from({ length: plan.threads }, (_, thread) =>
      thread === 0 ? undefined : openPredictor(plan, view, thread),
    );
    this.#predictors = opened.map((entry) => entry?.predictor);
    this.#firstAgents = opened.map((entry) => entry?.from ?? 0);
  }

  /**
   * The earliest T by which `quorum` of the agents are expected to be READY, ms of the mesh clock. People and offline
   * agents count only if no other agents are asked.
   */
  earliestQuorumMs(question: Question): number {
    return this.#earliest(question, this.#leads(question));
  }

  /**
   * Predicts the outcome with T at `arrivalMs`, listing at most `limit` skipped agents. `shut` are selected agents that
   * the routes exclude.
   */
  forecast(
    question: Question,
    arrivalMs: number | undefined,
    limit: number,
    shut: Int32Array,
  ): Forecast {
    const { agents, nowMs } = question;
    const leads = this.#leads(question);
    const earliestQuorumMs = this.#earliest(question, leads);
    const atMs = arrivalMs ?? earliestQuorumMs;
    const availableMs = atMs - nowMs;
    const isInVain = question.ttlMs < availableMs;
    const unreachable = unroutable(this.#view, shut);
    const slow: (Skip & { readonly wouldNeedMs: number })[] = [];
    const inWindow: number[] = [];
    let byT = 0;
    for (let i = 0; i < agents.length; i++) {
      const isLate = leads[i] > availableMs;
      const agent = agents[i];
      const ended = endedReason(this.#view, agent);
      if (ended !== undefined) {
        unreachable.push({ agent, reason: ended });
        continue;
      }
      const isHeldUp =
        arrivalMs === undefined && waitsOnlyForWorker(this.#view.registry, agent, availableMs);
      if (
        isInVain ||
        (isLate && !isHeldUp && !this.#isTried(agent, question.readyBy, leads[i], availableMs))
      ) {
        slow.push({
          agent,
          reason: "insufficient_lead_time",
          // An operation that expires before T would need to last until T.
          wouldNeedMs: isInVain ? availableMs : leads[i],
          availableMs: Math.min(availableMs, question.ttlMs),
        });
        continue;
      }
      if (this.#view.registry.presence[agent] === UNCONFIRMED) {
        inWindow.push(0);
        continue;
      }
      // It is sent at its lead time, not immediately, so it has only the lead time and the window.
      const hasMs = isLate ? availableMs : leads[i];
      byT += isLate ? this.#probabilityReady(agents[i], hasMs, question) : question.readyBy;
      inWindow.push(this.#probabilityReady(agents[i], hasMs + question.windowMs, question));
    }
    const skips = [...unreachable, ...slow.sort((a, b) => b.wouldNeedMs - a.wouldNeedMs)];
    const scheduled = inWindow.length;
    return {
      arrivalMs: atMs,
      availableMs,
      selected: agents.length + shut.length,
      scheduled,
      skipped: skips.length,
      skippedBy: countSkips(skips),
      expectedReady: byT,
      expectedInWindow: expectedReady(inWindow),
      quorumProbability:
        scheduled === 0 ? 0 : quorumProbability(inWindow, agentsFor(question.quorum, scheduled)),
      earliestQuorumMs,
      skips: skips.slice(0, limit).map((skip) => skipPlan(skip, this.#view.topology)),
    };
  }

  /**
   * The `q` quantile of the time from sending to `agent` until it is READY, ms. `out` is the number of messages that
   * the caller knows to be in transit to it.
   */
  leadMs(agent: number, q: number, weight: number, nowMs: number, out = 0): number {
    const thread = this.#view.placement[agent];
    const predictor = this.#predictors[thread];
    if (predictor === undefined) return this.#awayMs(agent, q, out);
    const index = agent - this.#firstAgents[thread];
    const load = this.#loadOf(agent, predictor, index, weight, nowMs);
    load.queuedWork = Math.max(load.queuedWork, out);
    return predictor.predict(index, q, load) * proportionOf(this.#behaviorOf(agent), weight);
  }

  /** {@link leadMs} for another node's agent, estimated from its registry row alone. */
  #awayMs(agent: number, q: number, out: number): number {
    const { registry } = this.#view;
    const processingMs = registry.processingMs[agent];
    const heldMs = Math.max(outstandingWork(registry, agent), out) * processingMs;
    const spreadMs = registry.latencySpreadMs[agent] + registry.processingSpreadMs[agent];
    const usualMs =
      registry.latencyMs[agent] + Math.max(heldMs, registry.queuedWorkMs[agent]) + processingMs;
    return usualMs + (q > 0.5 ? SURE_SPREADS * spreadMs : 0);
  }

  /** The inverse: the probability that another node's agent is READY within `availableMs`. */
  #probabilityAway(agent: number, availableMs: number): number {
    const usualMs = this.#awayMs(agent, 0.5, 0);
    if (availableMs < usualMs) {
      // It cannot be READY before the message arrives.
      const wayMs = this.#view.registry.latencyMs[agent];
      return availableMs <= wayMs ? 0 : (0.5 * (availableMs - wayMs)) / (usualMs - wayMs);
    }
    const sureMs = this.#awayMs(agent, 0.95, 0) - usualMs;
    return probabilityAt(availableMs - usualMs, sureMs * NORMAL_90, sureMs, sureMs * NORMAL_99);
  }

  /** Whether the agent's shard would send to it even though it is predicted to be too slow. */
  #isTried(agent: number, q: number, leadMs: number, availableMs: number): boolean {
    const thread = this.#view.placement[agent];
    const { registry } = this.#view;
    const predictor = this.#predictors[thread];
    // Another node reports only whether it has measured an agent, not how often.
    if (predictor === undefined && (registry.flags[agent] & MEASURED) !== 0) return false;
    const index = agent - this.#firstAgents[thread];
    if (isTried(predictor?.samples(index) ?? 0, timingClass(registry, agent), availableMs))
      return true;
    if (predictor === undefined) return false;
    return isDelayedByWorker(registry, agent, predictor, index, q, leadMs, availableMs);
  }

  /** The weight of `payload` for `agent`. `weight` is the sender's value; 1 means unspecified. */
  weightFor(agent: number, payload: unknown, weight = 1): number {
    const behavior = this.#behaviorOf(agent);
    if (weight !== 1 || behavior?.weigh === undefined) return weight;
    // Cached, because this is called for thousands of agents in a row with one payload.
    if (payload !== this.#weighed.payload) this.#weighed = { payload, weights: new Map() };
    let own = this.#weighed.weights.get(behavior);
    if (own === undefined) {
      own = weightOf(behavior, payload);
      this.#weighed.weights.set(behavior, own);
    }
    return own;
  }

  #probabilityReady(agent: number, availableMs: number, question: Question): number {
    const { weight, payload, nowMs } = question;
    const thread = this.#view.placement[agent];
    const predictor = this.#predictors[thread];
    if (predictor === undefined) return this.#probabilityAway(agent, availableMs);
    const index = agent - this.#firstAgents[thread];
    const own = this.weightFor(agent, payload, weight);
    const load = this.#loadOf(agent, predictor, index, own, nowMs);
    const usualMs = availableMs / proportionOf(this.#behaviorOf(agent), own);
    return predictor.probabilityReady(index, usualMs, load);
  }

  #leads({ agents, readyBy, weight, payload, nowMs }: Question): Float64Array {
    const leads = new Float64Array(agents.length);
    // Clear the cache: the payload object may have been mutated since the last forecast.
    this.#weighed = { payload: undefined, weights: new Map() };
    for (let i = 0; i < agents.length; i++) {
      const load = this.weightFor(agents[i], payload, weight);
      leads[i] = this.leadMs(agents[i], readyBy, load, nowMs);
    }
    return leads;
  }

  #loadOf(agent: number, predictor: Predictor, index: number, weight: number, nowMs: number): Load {
    const load = this.#load;
    load.tMs = nowMs;
    load.weight = weight;
    load.queuedWork = queuedWork(this.#view.registry, agent, predictor, index);
    return load;
  }

  #earliest({ agents, nowMs, quorum }: Question, leads: Float64Array): number {
    const { registry } = this.#view;
    const machines = new Float64Array(leads.length);
    let count = 0;
    for (let i = 0; i < leads.length; i++)
      if (!isPerson(registry, agents[i]) && registry.presence[agents[i]] === PRESENT)
        machines[count++] = leads[i];
    const counted = count > 0 ? machines.subarray(0, count) : leads.slice();
    const trafficMs = deviceTrafficMs(this.#view, agents);
    const devicesMs = trafficMs > 0 ? trafficMs + DEVICE_MARGIN_MS : 0;
    const dispatchMs = DISPATCH_MS + DISPATCH_MS_AN_AGENT * agents.length + devicesMs;
    // Even with a quorum of 0, choose a T at which one agent can be READY.
    const share = Math.max(quorum, 1 / counted.length);
    return earliestArrivalMs(nowMs, counted, share) + dispatchMs;
  }
}

/** The forecast input for a planned operation and its agents. */
export function questionOf(
  plan: OperationPlan,
  { thresholds, windowMs }: GatherSettings,
  agents: Int32Array,
  nowMs: number,
): Question {
  const { readyBy, weight, payload, ttlMs } = plan;
  const quorum = thresholds.requiredReadyRate;
  return { agents, nowMs, readyBy, weight, payload, windowMs, ttlMs, quorum };
}
