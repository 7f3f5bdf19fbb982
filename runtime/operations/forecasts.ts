import { proportionOf, type Weighing, weightOf } from "../../actors/behavior.ts";
import { probabilityAt } from "../../coordination/margin-curve.ts";
import type { Load, Predictor } from "../../coordination/prediction.ts";
import { FLAG_LATENCY_REPORTED, FLAG_PROCESSING_MEASURED } from "../../coordination/registry.ts";
import {
  agentsFor,
  earliestArrivalMs,
  expectedReady,
  quorumProbability,
} from "../../coordination/schedule.ts";
import { isPerson, timingClass } from "../../coordination/timing-class.ts";
import type { Forecast } from "../api/operation-api.ts";
import {
  isDelayedByWorker,
  isTried,
  openPredictor,
  outstandingWork,
  queuedWork,
  waitsOnlyForWorker,
} from "../dispatch/arrivals.ts";
import type { MeshPlan, ThreadView } from "../plan/memory.ts";
import type { GatherSettings, OperationPlan } from "./operation-plan.ts";
import { countSkips, endedReason, type Skip, skipPlan, unroutable } from "./skips.ts";

/** What an operation takes on its way to agents before any lead time counts, ms; and for each agent. */
const DISPATCH_MS = 2;
const DISPATCH_MS_AN_AGENT = 1e-4;

const MEASURED = FLAG_LATENCY_REPORTED | FLAG_PROCESSING_MEASURED;

/** Mean deviations above the median within which nearly all is done. */
const SURE_SPREADS = 2;
/** Margins of .90 and .99 of a normal distribution, where that of .95 is 1. */
const NORMAL_90 = 0.78;
const NORMAL_99 = 1.41;

/** What a forecast is about. */
export interface Question {
  readonly agents: Int32Array;
  readonly nowMs: number;
  readonly readyBy: number;
  readonly weight: number;
  readonly payload: unknown;
  readonly quorum: number;
  /** READY within this time after T counts, ms. */
  readonly windowMs: number;
  /** No turn begins later than so long after now, ms. */
  readonly ttlMs: number;
}

/**
 * What will probably happen, from the estimates that the threads keep of their agents in shared memory:
 * reading them costs the agents nothing and works while they hang.
 */
export class Forecasts {
  readonly #view: ThreadView;
  readonly #predictors: readonly (Predictor | undefined)[];
  readonly #firstAgents: readonly number[];
  #weighed = { payload: undefined as unknown, weights: new Map<object, number>() };
  readonly #load: Load = { tMs: 0, weight: 1, queuedWork: 0 };

  readonly #behaviorOf: (agent: number) => Weighing | undefined;

  /** `behaviors` are by module, for what they say of weights. */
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
   * The earliest T by which `quorum` of the agents are expected READY, ms of the mesh clock. People do not
   * count unless nobody else is asked.
   */
  earliestQuorumMs(question: Question): number {
    return this.#earliest(question, this.#leads(question));
  }

  /**
   * Tells how it would go with T at `arrivalMs`; lists at most `limit` of those who would be skipped. `shut` are
   * selected too, and the routes exclude them.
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
          // One that is over before T would have to last until then.
          wouldNeedMs: isInVain ? availableMs : leads[i],
          availableMs: Math.min(availableMs, question.ttlMs),
        });
        continue;
      }
      // It is sent at its lead time, not at once, so it has that and the window.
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
   * How long a message to `agent` takes until it is READY, with probability `q`, ms. `out` is how many the
   * asker knows to be on their way there.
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

  /** The same of another node's agent: of it there is nothing here but its row. */
  #awayMs(agent: number, q: number, out: number): number {
    const { registry } = this.#view;
    const processingMs = registry.processingMs[agent];
    const heldMs = Math.max(outstandingWork(registry, agent), out) * processingMs;
    const spreadMs = registry.latencySpreadMs[agent] + registry.processingSpreadMs[agent];
    const usualMs =
      registry.latencyMs[agent] + Math.max(heldMs, registry.queuedWorkMs[agent]) + processingMs;
    return usualMs + (q > 0.5 ? SURE_SPREADS * spreadMs : 0);
  }

  /** The inverse: an agent of another node is READY by then as surely as its row lets expect. */
  #probabilityAway(agent: number, availableMs: number): number {
    const usualMs = this.#awayMs(agent, 0.5, 0);
    if (availableMs < usualMs) {
      // Nothing is READY before it has come.
      const wayMs = this.#view.registry.latencyMs[agent];
      return availableMs <= wayMs ? 0 : (0.5 * (availableMs - wayMs)) / (usualMs - wayMs);
    }
    const sureMs = this.#awayMs(agent, 0.95, 0) - usualMs;
    return probabilityAt(availableMs - usualMs, sureMs * NORMAL_90, sureMs, sureMs * NORMAL_99);
  }

  /** Whether an agent that is believed too slow is sent to all the same, as its shard would. */
  #isTried(agent: number, q: number, leadMs: number, availableMs: number): boolean {
    const thread = this.#view.placement[agent];
    const { registry } = this.#view;
    const predictor = this.#predictors[thread];
    // Another node tells whether it has measured an agent, and not how often.
    if (predictor === undefined && (registry.flags[agent] & MEASURED) !== 0) return false;
    const index = agent - this.#firstAgents[thread];
    if (isTried(predictor?.samples(index) ?? 0, timingClass(registry, agent), availableMs))
      return true;
    if (predictor === undefined) return false;
    return isDelayedByWorker(registry, agent, predictor, index, q, leadMs, availableMs);
  }

  /** How heavy `payload` is to `agent`; `weight` is what its sender says, 1 for nothing. */
  weightFor(agent: number, payload: unknown, weight = 1): number {
    const behavior = this.#behaviorOf(agent);
    if (weight !== 1 || behavior?.weigh === undefined) return weight;
    // Of one payload thousands of agents are asked in a row.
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
    // The same object may have become heavier since it was asked about last.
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
      if (!isPerson(registry, agents[i])) machines[count++] = leads[i];
    const counted = count > 0 ? machines.subarray(0, count) : leads.slice();
    const dispatchMs = DISPATCH_MS + DISPATCH_MS_AN_AGENT * agents.length;
    // A quorum that nobody is needed for has a T all the same, at which somebody can be READY.
    const share = Math.max(quorum, 1 / counted.length);
    return earliestArrivalMs(nowMs, counted, share) + dispatchMs;
  }
}

/** When could they be READY, of agents that an operation is planned for. */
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
