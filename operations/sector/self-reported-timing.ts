import type { ThreadContext } from "../../actors/thread/context.ts";
import { longestStallMs } from "../../actors/thread/stalls.ts";
import type { Probe } from "../../base/api/actor/behavior.ts";
import { observeProcessing, reportLatency } from "../../base/coordination/registry/profile.ts";
import { FLAG_LATENCY_REPORTED } from "../../base/coordination/registry/registry.ts";
import { SelfReports } from "../../base/coordination/safeguards/self-reports.ts";
import { clusterOf } from "../../base/coordination/topology/topology.ts";
import type { ArrivalPlanner } from "./arrival-planner.ts";

/** A measurement is dropped when the thread was stalled for more than this share of it. */
const MAX_STALLED = 1 / 4;

/** An agent's measurements of its remote system, ms: round trip and processing. Unknown ones are undefined. */
export interface OwnTimes {
  readonly rttMs?: number | undefined;
  readonly processingMs?: number | undefined;
}

/**
 * Handles agents' self-reported timings, and limits their influence as a defence against timing attacks. They are
 * ignored while the weights are locked, and feed arrival prediction only where the mesh has no measurement of its own.
 */
export class SelfReportedTiming {
  readonly #thread: ThreadContext;
  readonly #arrivalPlanner: ArrivalPlanner;
  #reports = new SelfReports(0);
  #firstAgent = 0;
  #agents = 0;

  constructor(thread: ThreadContext, arrivalPlanner: ArrivalPlanner) {
    this.#thread = thread;
    this.#arrivalPlanner = arrivalPlanner;
  }

  /** Starts tracking the agents [from, to), with no history. */
  begin(from: number, to: number): void {
    this.#firstAgent = from;
    this.#agents = to - from;
    this.#reports = new SelfReports(this.#agents);
  }

  /** Discards the history of one of this thread's agents. */
  forget(agent: number): void {
    this.#reports.forget(agent - this.#firstAgent);
  }

  /** Records the result of a probe. */
  probed(agent: number, { rttMs, processingMs }: Probe): void {
    if (this.#isInflated(agent, { rttMs, processingMs })) return;
    const delayMs = (rttMs ?? 0) / 2 + (processingMs ?? 0);
    this.#take(agent, delayMs);
    if (!this.#counts({ rttMs, processingMs }, agent)) return;
    const place = agent - this.#firstAgent;
    if (!this.#isOurs(place) || this.#reports.isUseful(place, delayMs, this.#thread.nowMs))
      this.#arrivalPlanner.observe(agent, delayMs, 1, 0);
    else this.#arrivalPlanner.confirm(agent, delayMs);
  }

  /** Records what an agent measured of its remote system during a turn. */
  recordTurn(agent: number, times: OwnTimes): void {
    if (!this.#isInflated(agent, times)) this.#counts(times, agent);
  }

  /** Whether the agent timed a stall of its own thread as the other side's slowness. A first measurement is kept. */
  #isInflated(agent: number, { rttMs = 0, processingMs = 0 }: OwnTimes): boolean {
    const { view, ports } = this.#thread;
    const { registry, threadDoubles, controlDoubles } = view;
    if ((registry.flags[agent] & FLAG_LATENCY_REPORTED) === 0) return false;
    const tookMs = rttMs + processingMs;
    const excessMs = tookMs - 2 * registry.latencyMs[agent] - registry.processingMs[agent];
    if (!(excessMs > MAX_STALLED * tookMs)) return false;
    const nowMs = ports.clock.nowMs();
    const threads = [threadDoubles[0], controlDoubles];
    return longestStallMs(threads, nowMs - tookMs, nowMs) > MAX_STALLED * tookMs;
  }

  /** Records the mesh's own measurement of an idle agent: the time from sending to READY, ms. */
  seen(agent: number, of: "operation" | "ask", delayMs: number): void {
    const place = agent - this.#firstAgent;
    if (this.#isOurs(place))
      this.#reports.recordMeasurement(place, of, delayMs, this.#thread.nowMs);
  }

  /** Records that an operation left the agent out, so that its probes count again. */
  unseen(agent: number): void {
    const place = agent - this.#firstAgent;
    if (this.#isOurs(place)) this.#reports.skip(place);
  }

  /** Writes the times to the agent's row; false if self-reports are being ignored. */
  #counts({ rttMs, processingMs }: OwnTimes, agent: number): boolean {
    const { registry, routes } = this.#thread.view;
    if (routes.areWeightsLocked) return false;
    if (rttMs !== undefined) reportLatency(registry, agent, rttMs / 2);
    if (processingMs !== undefined) observeProcessing(registry, agent, processingMs);
    return true;
  }

  #take(agent: number, delayMs: number): void {
    const { topology, reports } = this.#thread.view;
    const place = agent - this.#firstAgent;
    const cluster = clusterOf(topology, agent);
    if (cluster < 0 || !this.#isOurs(place)) return;
    const move = this.#reports.take(place, delayMs, this.#thread.nowMs);
    if (move === undefined) return;
    reports.reports[cluster]++;
    if (move < 0) reports.faster[cluster]++;
    if (move > 0) reports.slower[cluster]++;
  }

  #isOurs(place: number): boolean {
    return place >= 0 && place < this.#agents;
  }
}
