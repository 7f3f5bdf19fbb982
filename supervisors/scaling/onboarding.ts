import type { ScaleProgress } from "../../base/api/services/scale-api.ts";
import { isBeating } from "../../base/coordination/registry/heartbeat.ts";
import { CanaryRamp } from "./canary-ramp.ts";
import { classPeers } from "./class-peers.ts";
import type { ScalingPorts } from "./scaling.ts";
import { StabilityCheck } from "./stability-check.ts";

/** Stop waiting after this many times the required heartbeats pass with no further agent becoming stable. */
const TIMEOUT_FACTOR = 10;
/** Time that an agent has to answer a probe, ms, and the number of concurrent probes. */
const PROBE_MS = 5_000;
const AT_ONCE = 256;

/** The dependencies of onboarding. */
export interface AdmissionPorts extends Pick<ScalingPorts, "thread" | "population" | "requests"> {
  /** By new agent: the conflicts that it has reported since it started. */
  readonly conflictsOf: ReadonlyMap<number, number>;
  readonly tell: (phase: ScaleProgress["phase"], done: number) => void;
  /** Waits; rejects when the mesh stops. Time for which the mesh is frozen does not count. */
  readonly wait: (ms: number) => Promise<void>;
}

/** The steady heartbeats that a new agent needs, and the time allowed for them, ms. */
export interface Stability {
  readonly beats: number;
  readonly timeoutMs: number;
}

/** The result of onboarding. */
export interface Admitted {
  readonly admitted: number;
  readonly heldBack: ReadonlyMap<number, string>;
  readonly halted: string | undefined;
}

/**
 * Admits new agents to the routing pool as each becomes stable, starting with a few and watching for conflicts. An
 * agent that is not stable yet does not delay the others. It waits at most `timeoutMs`. Stragglers, such as agents with
 * no heartbeat, get a limited multiple of the time that the others took.
 */
export async function onboard(
  { thread, population, requests, conflictsOf, tell, wait }: AdmissionPorts,
  agents: readonly number[],
  { beats, timeoutMs }: Stability,
): Promise<Admitted> {
  const { heartbeatMs } = thread.plan;
  const { registry, topology } = thread.view;
  const pollMs = Math.min(1_000, Math.max(5, heartbeatMs / 4));
  // The agents that already receive traffic.
  const peers: number[] = [];
  for (let agent = 0; agent < topology.agents; agent++)
    if (isBeating(registry.state[agent]) && !population.isOutside(agent)) peers.push(agent);
  const steadiness = new StabilityCheck(registry, classPeers(registry, peers), agents, beats);
  const entry = new CanaryRamp({
    population,
    agentsPerCluster: topology.agentsPerCluster,
    periodMs: heartbeatMs,
    expected: agents.length,
    hasConflicted: (agent) => conflictsOf.has(agent),
  });
  const heldBack = new Map<number, string>();
  let probed = 0;
  let lastMs = Infinity;
  for (let waitedMs = 0; ; waitedMs += pollMs) {
    const mostMs = Math.min(timeoutMs, 2 * lastMs + TIMEOUT_FACTOR * beats * heartbeatMs);
    const isWatching = waitedMs <= mostMs && probed + steadiness.over.size < agents.length;
    if (isWatching) steadiness.check();
    const fresh = steadiness.steady.slice(probed);
    probed += fresh.length;
    if (fresh.length > 0) lastMs = waitedMs;
    // A heartbeat shows only that their thread is alive.
    for (const agent of await requests.silentAmong(fresh, PROBE_MS, AT_ONCE))
      heldBack.set(agent, "does not answer");
    entry.queue(fresh.filter((agent) => !heldBack.has(agent)));
    if (entry.step(waitedMs)) tell("admitting", entry.admitted.size);
    else if (entry.admitted.size === 0) tell("stabilizing", probed);
    if (entry.halted !== undefined || (!isWatching && entry.isQuiet(waitedMs))) break;
    await wait(pollMs);
  }
  for (const [agent, why] of [...steadiness.over, ...steadiness.undecided, ...entry.refused])
    heldBack.set(agent, why);
  return { admitted: entry.admitted.size, heldBack, halted: entry.halted };
}
