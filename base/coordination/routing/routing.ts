/**
 * Chooses the recipient of a message that any capable agent may handle: the active agents with the capability and the
 * lowest impedance. Scores are computed from the current rows. The last heartbeat's score is seconds old, and would
 * send all messages in that time to the same agent, however long its queue had grown.
 */

import { wholeNumber } from "../primitives/check.ts";
import { ACTIVE } from "../registry/agent-state.ts";
import { type CapabilityTable, hasCapability } from "../registry/capability.ts";
import { computeScore } from "../registry/heartbeat.ts";
import { ABSENT, PRESENT, reportedState } from "../registry/presence.ts";
import { type Registry, rowsInUse } from "../registry/registry.ts";
import { clusterAddress } from "../topology/address.ts";
import type { Topology } from "../topology/topology.ts";

/** The default highest score that {@link findBestAgents} accepts. */
export const DEFAULT_MAX_IMPEDANCE = 500;

/** How many agents have a capability, and why they are unavailable. */
export interface CapableCounts {
  readonly capable: number;
  readonly inactive: number;
  readonly routedAround: number;
  /** The selection has devices, which may have claimed the capability without getting it. */
  readonly hasDevices?: boolean;
}

/** No active agent in the cluster or mesh is available for the required capability. */
export class NoCapableAgentError extends Error {
  readonly code = "MESH_NO_CAPABLE_AGENT";
  readonly capability: string;
  /** Where no agent was found: the address of a cluster, the selection of a task, or `the mesh`. */
  readonly cluster: string;

  /** `selection` is given if the task was for any agent of a selection, and required no capability. */
  constructor(capability: string, cluster: string, counts?: CapableCounts, selection?: string) {
    super(
      selection === undefined
        ? `no active agent of ${cluster} can ${JSON.stringify(capability)}${counts === undefined ? "" : because(counts)}`
        : `no agent of ${selection} can take the task${counts === undefined ? "" : whyNone(counts)}`,
    );
    this.name = "NoCapableAgentError";
    this.capability = capability;
    this.cluster = cluster;
  }
}

function whyNone({ capable, inactive, routedAround }: CapableCounts): string {
  if (capable === 0) return ": it has no active agent";
  return `: of ${capable}, ${inactive} down and ${routedAround} routed around`;
}

function because({ capable, inactive, routedAround, hasDevices }: CapableCounts): string {
  if (capable === 0 && hasDevices === true)
    return ": none has the capability; if a device claims it, list it in `capabilities` of the device's remote kind";
  if (capable === 0) return ": none has the capability";
  return `: ${capable} with the capability, of which ${inactive} not active, ${routedAround} routed around`;
}

/** The routability check and the time prediction that {@link earliestToFinish} uses. */
export interface FinishPorts {
  readonly isRoutable: (row: number) => boolean;
  /** Predicted time until the agent finishes, ms. NaN (unpredictable) counts as never. */
  readonly predictMs: (row: number) => number;
}

/**
 * The active, routable agent in `capable` that is predicted to finish first; a tie goes to the first listed. An agent
 * predicted never to finish, or whose presence is unconfirmed, is chosen if there is no other.
 * Returns −1 if there is none. Allocates nothing.
 */
export function earliestToFinish(
  registry: Registry,
  capable: ArrayLike<number>,
  { isRoutable, predictMs }: FinishPorts,
): number {
  let best = -1;
  let leastMs = Infinity;
  for (let i = 0; i < capable.length; i++) {
    const row = capable[i];
    const presence = registry.presence[row];
    if (registry.state[row] !== ACTIVE || presence === ABSENT || !isRoutable(row)) continue;
    const finishMs = presence === PRESENT ? predictMs(row) : Infinity;
    if (best >= 0 && !(finishMs < leastMs)) continue;
    best = row;
    leastMs = Number.isNaN(finishMs) ? Infinity : finishMs;
  }
  return best;
}

/** Counts why {@link earliestToFinish} found no agent. One that is inactive and routed around counts as inactive. */
export function countCapable(
  registry: Registry,
  capable: ArrayLike<number>,
  isRoutable: (row: number) => boolean,
): CapableCounts {
  let inactive = 0;
  let routedAround = 0;
  for (let i = 0; i < capable.length; i++) {
    if (reportedState(registry, capable[i]) !== ACTIVE) inactive++;
    else if (!isRoutable(capable[i])) routedAround++;
  }
  return { capable: capable.length, inactive, routedAround };
}

/**
 * Indices of up to `count` agents in the mesh with a capability bit, lowest score first, with ties going to the lower
 * index. Includes spawned children, but not leads or coordinators. `maxImpedance` is the highest acceptable score, and
 * `isRoutable` excludes avoided agents. Scans the registry once. A bit of −1 finds no agent.
 */
export function findBestAgents(
  registry: Registry,
  topology: Topology,
  capabilityBit: number,
  count: number,
  maxImpedance: number = DEFAULT_MAX_IMPEDANCE,
  isRoutable: (row: number) => boolean = () => true,
): number[] {
  wholeNumber("count", count, 0, topology.rows);
  let best: { readonly row: number; readonly score: number }[] = [];
  let worstKept = Number.POSITIVE_INFINITY;
  // The sort is stable and rows come in ascending order, so an equal score never displaces a lower index.
  const trim = (): void => {
    best = best.sort((left, right) => left.score - right.score).slice(0, count);
    worstKept = best[count - 1]?.score ?? worstKept;
  };
  const scan = (from: number, to: number): void => {
    for (let row = from; row < to; row++) {
      if (!isAble(registry, row, capabilityBit) || !isRoutable(row)) continue;
      const score = computeScore(registry, row);
      if (score <= maxImpedance && score < worstKept && best.push({ row, score }) > 2 * count)
        trim();
    }
  };
  scan(0, topology.agents);
  scan(topology.spawnBase, rowsInUse(registry));
  trim();
  return best.map(({ row }) => row);
}

/**
 * Index of the best agent for a capability bit in one cluster (a mesh-wide index); a tie goes to the first. Returns −1
 * if no agent is both active and capable. Allocates nothing.
 */
export function bestInCluster(
  registry: Registry,
  topology: Topology,
  cluster: number,
  capabilityBit: number,
): number {
  const from = cluster * topology.agentsPerCluster;
  const to = from + topology.agentsPerCluster;
  let best = -1;
  let lowest = Infinity;
  for (let row = from; row < to; row++) {
    if (!isAble(registry, row, capabilityBit)) continue;
    const score = computeScore(registry, row);
    if (score < lowest) {
      lowest = score;
      best = row;
    }
  }
  return best;
}

/** As {@link bestInCluster}, by the capability's name; NoCapableAgentError when there is none. */
export function routeWithinCluster(
  registry: Registry,
  topology: Topology,
  capabilities: CapabilityTable,
  cluster: number,
  capability: string,
): number {
  const best = bestInCluster(registry, topology, cluster, capabilities.bitOf(capability));
  if (best < 0) throw new NoCapableAgentError(capability, clusterAddress(topology, cluster));
  return best;
}

function isAble(registry: Registry, row: number, capabilityBit: number): boolean {
  return reportedState(registry, row) === ACTIVE && hasCapability(registry, row, capabilityBit);
}
