import type { ThreadView } from "../../actors/thread/memory.ts";
import { downReason } from "../../base/coordination/registry/agent-health.ts";
import { VACANT_SLOT } from "../../base/coordination/registry/agent-state.ts";
import { FLAG_LATENCY_REPORTED } from "../../base/coordination/registry/registry.ts";
import type { CircuitPlace } from "../../base/coordination/safeguards/breaker-tree.ts";
import type { FailingAgents } from "../../base/coordination/safeguards/failing-agents.ts";
import { clusterOf, isNamedRow } from "../../base/coordination/topology/topology.ts";

/**
 * Evidence against a circuit breaker, for agents that share a cluster only by chance: named agents, and those that
 * stand for a remote system. Times are in ms of the mesh clock.
 */
export class RemoteEvidence {
  readonly #view: ThreadView;
  readonly #agents: FailingAgents;
  readonly #windowMs: number;
  /** By cluster: when an agent last failed while its probes went unanswered, and when one last failed otherwise. */
  readonly #probeFailureMs: Float64Array;
  readonly #otherFailureMs: Float64Array;
  /** The agents whose latest failure came while their probes went unanswered. */
  readonly #silent = new Set<number>();

  /** `windowMs` is how long a failure counts toward a breaker. */
  constructor(view: ThreadView, agents: FailingAgents, windowMs: number) {
    this.#view = view;
    this.#agents = agents;
    this.#windowMs = windowMs;
    this.#probeFailureMs = new Float64Array(view.topology.clusters).fill(-Infinity);
    this.#otherFailureMs = new Float64Array(view.topology.clusters).fill(-Infinity);
  }

  /** Records a failure. The restart of an agent whose probes go unanswered is part of that same fault. */
  agentFailed(agent: number, nowMs: number): void {
    const { topology } = this.#view;
    if (agent >= topology.agents) return;
    const isSilent = this.#missesProbes(agent);
    (isSilent ? this.#probeFailureMs : this.#otherFailureMs)[clusterOf(topology, agent)] = nowMs;
    if (isSilent) this.#silent.add(agent);
    else this.#silent.delete(agent);
  }

  /** Records that most of a cluster did not answer an operation. */
  clusterFailed(cluster: number, nowMs: number): void {
    this.#otherFailureMs[cluster] = nowMs;
  }

  /** Discards the failures of a cluster that has left. */
  forgetCluster(cluster: number): void {
    this.#probeFailureMs[cluster] = this.#otherFailureMs[cluster] = -Infinity;
  }

  /** Ends the failure of each agent that has answered a probe again; call it about once a second. */
  noteGoodProbes(): void {
    for (const agent of this.#silent) {
      if (this.#missesProbes(agent)) continue;
      this.#silent.delete(agent);
      this.#agents.recovered(agent);
    }
  }

  #missesProbes(agent: number): boolean {
    return this.#agents.missedProbeMs(agent) > this.#view.remoteSigns.probedMs[agent];
  }

  /** See `BreakerPorts.hasBystander`. */
  hasBystander(from: number, to: number, sinceMs: number): boolean {
    const { registry, topology, remoteSigns } = this.#view;
    // Named rows are the last of their sector. Where there are no others, a free row's next agent is a bystander too.
    const isAllNamed = isNamedRow(topology, from);
    for (let row = from; row < to; row++) {
      if (isAllNamed && registry.state[row] === VACANT_SLOT) return true;
      const hasAnswered =
        remoteSigns.hasRemote[row] === 1 && (registry.flags[row] & FLAG_LATENCY_REPORTED) !== 0;
      if (!hasAnswered && !isNamedRow(topology, row)) continue;
      if (downReason(registry, row) === undefined && !this.#agents.isFailing(row, sinceMs))
        return true;
    }
    return false;
  }

  /** Whether only probes opened a breaker at `openedMs`, and one of its agents has answered a probe since. */
  isRefuted({ level, index }: CircuitPlace, openedMs: number): boolean {
    const { topology, remoteSigns, registry } = this.#view;
    const { clustersPerSector, clusters, agentsPerCluster } = topology;
    const size = { cluster: 1, sector: clustersPerSector, global: clusters }[level];
    const [from, to] = [index * size, (index + 1) * size];
    const isRecent = (atMs: number): boolean => atMs > openedMs - this.#windowMs;
    if (!this.#probeFailureMs.subarray(from, to).some(isRecent)) return false;
    if (this.#otherFailureMs.subarray(from, to).some(isRecent)) return false;
    for (let row = from * agentsPerCluster; row < to * agentsPerCluster; row++)
      if (remoteSigns.probedMs[row] > openedMs && downReason(registry, row) === undefined)
        return true;
    return false;
  }
}
