import { behaviorAt } from "../../actors/cell/role-behaviors.ts";
import { diskTimesOf } from "../../actors/thread/disk-times.ts";
import type { MeshPlan, ThreadView } from "../../actors/thread/memory.ts";
import { contentionOf, workerTimeMs } from "../../actors/thread/worker-time.ts";
import { proportionOf, type Weighing, weightOf } from "../../base/api/actor/behavior.ts";
import type { Forecast } from "../../base/api/mesh/operation-api.ts";
import { totalSkips } from "../../base/api/mesh/skip-counts.ts";
import { connectionWaitMs } from "../../base/coordination/planning/connection-wait.ts";
import {
  DEVICE_MARGIN_MS,
  type DeviceConnections,
  deviceSendMs,
} from "../../base/coordination/planning/device-traffic.ts";
import { type QuorumOf, skipsAgainstQuorum } from "../../base/coordination/planning/quorum.ts";
import {
  agentsFor,
  earliestArrivalMs,
  expectedReady,
  quorumProbability,
} from "../../base/coordination/planning/schedule.ts";
import { timeForHeldWorkMs, WORK_MARGIN } from "../../base/coordination/planning/worker-speed.ts";
import { probabilityAt } from "../../base/coordination/prediction/margin-curve.ts";
import type { Load, Predictor } from "../../base/coordination/prediction/prediction.ts";
import { PRESENT, UNCONFIRMED } from "../../base/coordination/registry/presence.ts";
import {
  FLAG_LATENCY_REPORTED,
  FLAG_PROCESSING_MEASURED,
} from "../../base/coordination/registry/registry.ts";
import { isPerson } from "../../base/coordination/registry/timing-class.ts";
import { addressOf } from "../../base/coordination/topology/address.ts";
import { isNamedRow } from "../../base/coordination/topology/topology.ts";
import { isUsuallyInTime, LeadTimes, outstandingWork, queuedWork } from "../sector/lead-times.ts";
import { type TimedAction, timedActionOf } from "../sector/timed-action.ts";
import { changes, type GatherSettings, type OperationPlan } from "./operation-plan.ts";
import { countSkips, endedReason, type Skip, skipPlan, unroutable } from "./skips.ts";

/** Main's time to send an operation, before lead times count, ms. */
const DISPATCH_MS = 2;
/** The time for which a thread waits for a core that another process has, ms: a few of the scheduler's time slices. */
const WAKE_MS = 10;
/** Syncs until an operation is on disk: one that is running, and its own. */
const SYNCS_TO_STORE = 2;

const MEASURED = FLAG_LATENCY_REPORTED | FLAG_PROCESSING_MEASURED;

/** Mean deviations above the median that cover nearly all samples. */
const SURE_SPREADS = 2;
/** The .90 and .99 quantiles of a normal distribution, relative to its .95 quantile. */
const NORMAL_90 = 0.78;
const NORMAL_99 = 1.41;

/** The input of a forecast. */
export interface Question extends Pick<OperationPlan, "readyBy" | "weight" | "payload"> {
  readonly agents: Int32Array;
  readonly nowMs: number;
  /** Whether agents that are READY early wait for T. */
  readonly hold?: boolean;
  readonly quorum: number;
  readonly quorumOf?: QuorumOf | undefined;
  /** READY within this time after T counts, ms. */
  readonly windowMs: number;
  /** No turn begins later than this after `nowMs`, ms. */
  readonly ttlMs: number;
  /** How long before T the acts run, ms. */
  readonly aheadMs?: number;
  /** The timeout that the caller has chosen, ms. */
  readonly timeoutMs?: number | undefined;
  /** Whether the operation is journaled, if the mesh has a data directory. */
  readonly isStored?: boolean;
}

/**
 * Predicts operations from the per-agent estimates that the workers keep in shared memory. Reading them involves no
 * agent and works while workers hang.
 */
export class Forecasts {
  readonly #deviceConnections: (() => DeviceConnections | undefined) | undefined;
  readonly #plan: MeshPlan;
  readonly #view: ThreadView;
  /** By worker, each opened at its first use. */
  readonly #leadTimes: LeadTimes[] = [];
  /** The action of the question that is being answered. */
  #action: TimedAction | undefined;
  #weighed = { payload: undefined as unknown, weights: new Map<object, number>() };
  readonly #load: Load = { tMs: 0, weight: 1, queuedWork: 0 };

  readonly #behaviorOf: (agent: number) => Weighing | undefined;

  /** `behaviors` are indexed by module, and supply message weights. */
  constructor(
    plan: MeshPlan,
    view: ThreadView,
    behaviors: readonly Weighing[],
    deviceConnections?: () => DeviceConnections | undefined,
  ) {
    this.#deviceConnections = deviceConnections;
    this.#plan = plan;
    this.#view = view;
    this.#behaviorOf = (agent) =>
      behaviorAt(behaviors[plan.moduleOf?.[agent] ?? 0], view.topology, agent);
  }

  /**
   * The earliest T by which `quorum` of the agents are expected to be READY, ms of the mesh clock. People and offline
   * agents count only if no other agents are asked.
   */
  earliestQuorumMs(question: Question): number {
    return this.#earliest(question, this.#leads(question));
  }

  /** The time from now that the slowest agent and the workers need, ms. */
  longestMs(question: Question): number {
    const leads = this.#leads(question);
    const quorumMs = this.#earliest(question, leads) - question.nowMs - (question.aheadMs ?? 0);
    return leads.reduce((most, leadMs) => Math.max(most, leadMs), quorumMs);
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
    const delayMs = workerTimeMs(this.#plan, this.#view, agents);
    let byT = 0;
    for (let i = 0; i < agents.length; i++) {
      const isLate = leads[i] > availableMs;
      const agent = agents[i];
      const ended = endedReason(this.#view, agent);
      if (ended !== undefined) {
        unreachable.push({ agent, reason: ended });
        continue;
      }
      const isSent =
        arrivalMs === undefined && isUsuallyInTime(this.#view.registry, agent, availableMs);
      if (
        isInVain ||
        (isLate && !isSent && this.#isSkipped(agent, question, leads[i], availableMs))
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
      // It is sent at its lead time, not immediately, so it has only the lead time and the window. The workers get to
      // the agents one after another, and may leave it less.
      const hasMs = Math.min(leads[i], availableMs - (delayMs * (i + 1)) / agents.length);
      byT += hasMs < leads[i] ? this.#probabilityReady(agent, hasMs, question) : question.readyBy;
      inWindow.push(this.#probabilityReady(agent, hasMs + question.windowMs, question));
    }
    const skips = [...unreachable, ...slow.sort((a, b) => b.wouldNeedMs - a.wouldNeedMs)];
    const scheduled = inWindow.length;
    const skippedBy = countSkips(skips);
    const against = skipsAgainstQuorum(totalSkips(skippedBy), question.quorumOf);
    const needed = agentsFor(question.quorum, scheduled + against);
    return {
      arrivalMs: atMs,
      availableMs,
      selected: agents.length + shut.length,
      scheduled,
      skipped: skips.length,
      skippedBy,
      expectedReady: byT,
      expectedInWindow: expectedReady(inWindow),
      quorumProbability:
        scheduled === 0 || needed > scheduled ? 0 : quorumProbability(inWindow, needed),
      earliestQuorumMs,
      skips: skips
        .slice(0, limit)
        .map((skip) => skipPlan(skip, addressOf(this.#view.topology, skip.agent))),
    };
  }

  /**
   * The `q` quantile of the time from sending to `agent` until it is READY, ms. `out` is the number of messages that
   * the caller knows to be in transit to it.
   */
  leadMs(agent: number, q: number, weight: number, nowMs: number, out = 0): number {
    const leads = this.#leadsOf(agent);
    if (leads === undefined) return this.#remoteLeadMs(agent, q, out);
    const { predictor } = leads.general;
    const index = agent - leads.from;
    const load = this.#loadOf(agent, predictor, index, weight, nowMs);
    load.queuedWork = Math.max(load.queuedWork, out);
    return predictor.predict(index, q, load) * proportionOf(this.#behaviorOf(agent), weight);
  }

  /**
   * {@link leadMs} for a task. An agent is measured only when a turn ends, so one that hangs keeps its old estimate. It
   * is therefore expected to need at least as long as its current turn has run.
   */
  finishMs(agent: number, q: number, weight: number, nowMs: number, out: number): number {
    const sinceMs = this.#view.registry.currentSinceMs[agent];
    return Math.max(this.leadMs(agent, q, weight, nowMs, out), sinceMs > 0 ? nowMs - sinceMs : 0);
  }

  /** {@link leadMs} for another node's agent, estimated from its registry row alone. */
  #remoteLeadMs(agent: number, q: number, out: number): number {
    const { registry } = this.#view;
    const processingMs = registry.processingMs[agent];
    const heldMs = Math.max(outstandingWork(registry, agent), out) * processingMs;
    const spreadMs = registry.latencySpreadMs[agent] + registry.processingSpreadMs[agent];
    const usualMs =
      registry.latencyMs[agent] + Math.max(heldMs, registry.queuedWorkMs[agent]) + processingMs;
    return usualMs + (q > 0.5 ? SURE_SPREADS * spreadMs : 0);
  }

  /** The same for an action without `prepare`, which needs only the delivery and the agent's backlog. */
  #remotePlainLeadMs(agent: number): number {
    const { registry } = this.#view;
    const wayMs = registry.latencyMs[agent] + SURE_SPREADS * registry.latencySpreadMs[agent];
    return wayMs + outstandingWork(registry, agent) * registry.processingMs[agent];
  }

  /** The inverse: the probability that another node's agent is READY within `availableMs`. */
  #remoteProbability(agent: number, availableMs: number): number {
    const usualMs = this.#remoteLeadMs(agent, 0.5, 0);
    if (availableMs < usualMs) {
      // It cannot be READY before the message arrives.
      const wayMs = this.#view.registry.latencyMs[agent];
      return availableMs <= wayMs ? 0 : (0.5 * (availableMs - wayMs)) / (usualMs - wayMs);
    }
    const sureMs = this.#remoteLeadMs(agent, 0.95, 0) - usualMs;
    return probabilityAt(availableMs - usualMs, sureMs * NORMAL_90, sureMs, sureMs * NORMAL_99);
  }

  /** Whether the agent's worker would skip it, now that it is predicted to be too slow. */
  #isSkipped(agent: number, question: Question, leadMs: number, availableMs: number): boolean {
    const { readyBy: q, nowMs } = question;
    const action = this.#actionAt(agent);
    const leads = this.#leadsOf(agent);
    if (leads !== undefined)
      return leads.isSkipped({ agent, action, q, leadMs, availableMs, nowMs });
    const { registry } = this.#view;
    if (availableMs <= 0 || isPerson(registry, agent)) return true;
    // Another node reports only whether it has measured an agent, not how often or in which action.
    return action === undefined && (registry.flags[agent] & MEASURED) !== 0;
  }

  /**
   * When the measurement behind an agent's general estimate was taken, ms of the mesh clock: 0 if that is not known, and
   * undefined if the agent has not been measured.
   */
  measuredMs(agent: number): number | undefined {
    const leads = this.#leadsOf(agent);
    if (leads === undefined)
      return (this.#view.registry.flags[agent] & MEASURED) === 0 ? undefined : 0;
    const { predictor, evidence } = leads.general;
    const index = agent - leads.from;
    return predictor.samples(index) > 0 ? evidence.measuredMs[index] : undefined;
  }

  #leadsOf(agent: number): LeadTimes | undefined {
    const thread = this.#view.placement[agent];
    // Main stands for other nodes.
    if (thread === 0) return undefined;
    this.#leadTimes[thread] ??= new LeadTimes(this.#plan, this.#view, thread);
    return this.#leadTimes[thread];
  }

  #actionAt(agent: number): TimedAction | undefined {
    return this.#action && isNamedRow(this.#view.topology, agent) ? this.#action : undefined;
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
    if (availableMs < 0) return 0;
    const { weight, payload, nowMs } = question;
    const leads = this.#leadsOf(agent);
    const action = this.#actionAt(agent);
    if (leads === undefined) {
      if (action?.prepares !== false) return this.#remoteProbability(agent, availableMs);
      return Number(availableMs > this.#remotePlainLeadMs(agent));
    }
    if (action !== undefined) return leads.actionProbability(agent, action, availableMs, nowMs);
    const { predictor } = leads.general;
    const index = agent - leads.from;
    const own = this.weightFor(agent, payload, weight);
    const load = this.#loadOf(agent, predictor, index, own, nowMs);
    const usualMs = availableMs / proportionOf(this.#behaviorOf(agent), own);
    return predictor.probabilityReady(index, usualMs, load);
  }

  #leads({ agents, readyBy, weight, payload, hold, nowMs }: Question): Float64Array {
    const leads = new Float64Array(agents.length);
    // Clear the cache: the payload object may have been mutated since the last forecast.
    this.#weighed = { payload: undefined, weights: new Map() };
    this.#action = hold === true ? timedActionOf(this.#view.names, payload) : undefined;
    for (let i = 0; i < agents.length; i++) {
      const agent = agents[i];
      const action = this.#actionAt(agent);
      const local = this.#leadsOf(agent);
      if (action !== undefined && local !== undefined)
        leads[i] = local.actionLeadMs(agent, action, readyBy, nowMs);
      else if (action?.prepares === false) leads[i] = this.#remotePlainLeadMs(agent);
      else leads[i] = this.leadMs(agent, readyBy, this.weightFor(agent, payload, weight), nowMs);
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

  /**
   * Chooses T, ms of the mesh clock. These are its terms.
   *
   * `readyMs`, when the agents would be READY if all were sent to at once:
   * - The lead time that the quorum's share of the agents meets. It is an agent's predicted delay and backlog, at the
   *   quantile `readyBy` (`lead-times.ts`). People and offline agents do not count, because T would wait minutes for them.
   * - `DISPATCH_MS`: main passes the operation to the workers before any lead time begins. With many agents that takes
   *   longer, which the margin of `workMs` covers.
   *
   * `workMs`, because a worker reaches its agents one after another:
   * - The slowest worker's measured time for its agents, or a guess from its start (`worker-time.ts`).
   * - Times the slowdown: workers share the cores with each other and with other processes (`contention.ts`), and an
   *   earlier miss may show a cause that the system does not report (`seen-slowdown.ts`).
   * - Times a margin, since the next operation may be slower than the last. It is larger if agents hold, up to a limit on
   *   the wait, because work that is left at T delays every act (`worker-speed.ts`).
   * - `WAKE_MS`: next to other processes, a thread waits for a core even if it has little to do.
   *
   * The remaining terms:
   * - `storedMs`: no agent should act before the operation is on disk. That runs in parallel with the work.
   * - `aheadMs`: the acts run that long before T, so all of the above must end that much sooner.
   * - `latestMs` caps these, so that the operation does not expire before its T.
   * - `socketsMs` is never cut: devices share main's sockets (`device-traffic.ts`), and requests to one server share its
   *   connections (`connection-wait.ts`).
   *
   * The orchestrator adds the time of this computation, and a wave's round trip between nodes. Each worker sends earlier
   * by its `StallAllowance`.
   */
  #earliest(question: Question, leads: Float64Array): number {
    const { agents, nowMs, quorum, quorumOf, ttlMs, windowMs } = question;
    const { registry } = this.#view;
    const machines = new Float64Array(leads.length);
    let count = 0;
    for (let i = 0; i < leads.length; i++)
      if (!isPerson(registry, agents[i]) && registry.presence[agents[i]] === PRESENT)
        machines[count++] = leads[i];
    const counted = count > 0 ? machines.subarray(0, count) : leads.slice();
    const trafficMs = deviceSendMs(this.#view, agents, this.#deviceConnections?.());
    const devicesMs = trafficMs > 0 ? trafficMs + DEVICE_MARGIN_MS : 0;
    const socketsMs = Math.max(
      devicesMs,
      Math.min(connectionWaitMs(this.#view, agents), ttlMs / 2),
    );
    // Even with a quorum of 0, choose a T at which one agent can be READY. Where skips count against the quorum, a T
    // that skips as many agents as it allows would leave no room for one that is late.
    const share = quorumOf === "selected" ? 1 : Math.max(quorum, 1 / Math.max(1, counted.length));
    const readyMs = earliestArrivalMs(nowMs, counted, share) + DISPATCH_MS;
    const bareMs = workerTimeMs(this.#plan, this.#view, agents);
    const workMs =
      (question.hold === true ? timeForHeldWorkMs(bareMs, readyMs - nowMs) : WORK_MARGIN * bareMs) +
      WAKE_MS * contentionOf(this.#view);
    const disk = question.isStored === true ? diskTimesOf(this.#plan) : undefined;
    const storedMs = nowMs + SYNCS_TO_STORE * (disk?.syncMs(nowMs) ?? 0);
    // A late act is better than an expired one.
    const limitMs = Math.min(ttlMs, question.timeoutMs ?? ttlMs);
    const latestMs = nowMs + Math.max(limitMs / 2, limitMs - windowMs);
    const wantedMs = Math.max(readyMs + workMs, storedMs) + (question.aheadMs ?? 0);
    return Math.max(readyMs + socketsMs, Math.min(wantedMs, latestMs));
  }
}

/** The forecast input for a planned operation and its agents. */
export function questionOf(
  plan: OperationPlan,
  { thresholds, windowMs, timeoutMs, isTimeoutChosen }: GatherSettings,
  agents: Int32Array,
  nowMs: number,
): Question {
  const { readyBy, weight, payload, hold, ttlMs, aheadMs = 0 } = plan;
  return {
    agents,
    nowMs,
    readyBy,
    weight,
    payload,
    hold,
    aheadMs,
    windowMs,
    ttlMs,
    timeoutMs: isTimeoutChosen ? timeoutMs : undefined,
    isStored: changes(plan),
    quorum: thresholds.requiredReadyRate,
    quorumOf: thresholds.quorumOf,
  };
}
