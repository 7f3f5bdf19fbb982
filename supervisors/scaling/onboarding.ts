import type { ControlSender } from "../../actors/messaging/control-sender.ts";
import type { ThreadContext } from "../../actors/thread/context.ts";
import type { ScaleProgress } from "../../api/services/scale-api.ts";
import { isBeating } from "../../coordination/registry/heartbeat.ts";
import { CanaryRamp } from "./canary-ramp.ts";
import { ClassPeers } from "./class-peers.ts";
import type { Population } from "./population.ts";
import { StabilityCheck } from "./stability-check.ts";

/** Stop waiting after this many times the required heartbeats pass with no further agent becoming stable. */
const TIMEOUT_FACTOR = 10;
/** Time that an agent has to answer a probe, ms, and the number of concurrent probes. */
const PROBE_MS = 5_000;
const AT_ONCE = 256;

/** The dependencies of onboarding. */
export interface AdmissionPorts {
  readonly thread: ThreadContext;
  readonly population: Population;
  readonly requests: ControlSender;
  /** By new agent: the conflicts that it has reported since it started. */
  readonly conflictsOf: ReadonlyMap<number, number>;
  readonly tell: (progress: ScaleProgress) => void;
  /** Waits; rejects when the mesh stops. Time for which the mesh is frozen does not count. */
  readonly wait: (ms: number) => Promise<void>;
}

/** The result of onboarding. */
export interface Admitted {
  readonly admitted: readonly number[];
  readonly heldBack: ReadonlyMap<number, string>;
  readonly halted?: string;
}

/**
 * Admits new agents to the routing pool as each becomes stable, starting with a few and watching for conflicts. An
 * agent that is not stable yet does not delay the others.
 */
export class Onboarding {
  readonly #ports: AdmissionPorts;
  readonly #action: "add" | "admit";
  readonly #heldBack = new Map<number, string>();

  constructor(ports: AdmissionPorts, action: "add" | "admit") {
    this.#ports = ports;
    this.#action = action;
  }

  /**
   * Waits at most `timeoutMs` for the agents to become stable. Stragglers, such as agents with no heartbeat, get a
   * limited multiple of the time that the others took.
   */
  async admit(agents: readonly number[], beats: number, timeoutMs: number): Promise<Admitted> {
    const { thread, conflictsOf, population, wait } = this.#ports;
    const { heartbeatMs } = thread.plan;
    const { registry, topology } = thread.view;
    const pollMs = Math.min(1_000, Math.max(5, heartbeatMs / 4));
    const steadiness = new StabilityCheck(registry, this.#peers(), agents, beats);
    const entry = new CanaryRamp({
      population,
      agentsPerCluster: topology.agentsPerCluster,
      periodMs: heartbeatMs,
      expected: agents.length,
      hasConflicted: (agent) => conflictsOf.has(agent),
    });
    let probed = 0;
    let lastMs = Infinity;
    for (let waitedMs = 0; ; waitedMs += pollMs) {
      const mostMs = Math.min(timeoutMs, 2 * lastMs + TIMEOUT_FACTOR * beats * heartbeatMs);
      const isWatching = waitedMs <= mostMs && probed + steadiness.over.size < agents.length;
      if (isWatching) steadiness.check();
      const fresh = steadiness.steady.slice(probed);
      probed += fresh.length;
      if (fresh.length > 0) lastMs = waitedMs;
      entry.queue(await this.#answering(fresh));
      if (entry.step(waitedMs))
        this.#reportProgress("admitting", entry.admitted.size, agents.length);
      else if (entry.admitted.size === 0)
        this.#reportProgress("stabilizing", probed, agents.length);
      if (entry.halted !== undefined || (!isWatching && entry.isQuiet(waitedMs))) break;
      await wait(pollMs);
    }
    for (const [agent, why] of [...steadiness.over, ...steadiness.undecided, ...entry.refused])
      this.#heldBack.set(agent, why);
    return {
      admitted: [...entry.admitted],
      heldBack: this.#heldBack,
      ...(entry.halted !== undefined && { halted: entry.halted }),
    };
  }

  /** The agents that already receive traffic. */
  #peers(): ClassPeers {
    const { population, thread } = this.#ports;
    const { registry, topology } = thread.view;
    const peers: number[] = [];
    for (let agent = 0; agent < topology.agents; agent++)
      if (isBeating(registry.state[agent]) && !population.isOutside(agent)) peers.push(agent);
    return new ClassPeers(registry, peers);
  }

  /** The agents that answer a probe. A heartbeat shows only that their thread is alive. */
  async #answering(agents: readonly number[]): Promise<readonly number[]> {
    const silent = new Set(await this.#ports.requests.silentAmong(agents, PROBE_MS, AT_ONCE));
    for (const agent of silent) this.#heldBack.set(agent, "does not answer");
    return agents.filter((agent) => !silent.has(agent));
  }

  #reportProgress(phase: ScaleProgress["phase"], done: number, total: number): void {
    const conflicts = [...this.#ports.conflictsOf.values()].reduce((sum, count) => sum + count, 0);
    this.#ports.tell({ action: this.#action, phase, done, total, conflicts });
  }
}
