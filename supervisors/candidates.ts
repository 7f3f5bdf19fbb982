/** Pure functions that choose a replacement for a failed lead or coordinator. */

import { type RoleTable, VACANT } from "../actors/thread/role-table.ts";
import { ACTIVE, isOver, NOT_STARTED } from "../base/coordination/registry/agent-state.ts";
import {
  FLAG_DEGRADED,
  FLAG_SPIKING,
  type Registry,
} from "../base/coordination/registry/registry.ts";
import {
  agentsOfCluster,
  clustersOfSector,
  type Topology,
} from "../base/coordination/topology/topology.ts";

/**
 * Chooses a cluster's lead and returns its position. In order of importance, it prefers an active agent, one other than
 * `not`, one that is neither slow nor spiking, the lowest impedance, and the lowest position. Returns VACANT if no
 * agent may lead.
 */
export function chooseLead(
  registry: Registry,
  topology: Topology,
  cluster: number,
  not: number = VACANT,
): number {
  const from = cluster * topology.agentsPerCluster;
  let best = VACANT;
  let bestRank = Number.POSITIVE_INFINITY;
  for (let position = 0; position < topology.agentsPerCluster; position++) {
    const agent = from + position;
    if (!mayLead(registry.state[agent])) continue;
    const isSlow = (registry.flags[agent] & (FLAG_DEGRADED | FLAG_SPIKING)) !== 0;
    // Scores are at most 1,000, so each penalty outweighs all earlier ones together.
    let rank = registry.score[agent] + (isSlow ? 10_000 : 0);
    if (position === not) rank += 100_000;
    if (registry.state[agent] !== ACTIVE) rank += 1_000_000;
    if (rank >= bestRank) continue;
    best = position;
    bestRank = rank;
  }
  return best;
}

/** Whether an agent in this state is running or will come back automatically. */
export function mayLead(state: number): boolean {
  return state !== NOT_STARTED && !isOver(state);
}

/**
 * Chooses the cluster whose lead adopts the agents of a failed cluster. Candidates are in the same sector, have a lead
 * and are not themselves adopted. The one with the most active agents wins; a tie goes to the next cluster in order.
 * Returns −1 if there is none.
 */
export function chooseAdopter(
  registry: Registry,
  topology: Topology,
  roleTable: RoleTable,
  cluster: number,
): number {
  const { clustersPerSector } = topology;
  const first = Math.floor(cluster / clustersPerSector) * clustersPerSector;
  const isActive = (agent: number): boolean => registry.state[agent] === ACTIVE;
  let best = -1;
  let mostActive = 0;
  for (let i = 1; i < clustersPerSector; i++) {
    const other = first + ((cluster - first + i) % clustersPerSector);
    if (roleTable.adopterOf(other) >= 0 || roleTable.lead(other).holder === VACANT) continue;
    const active = agentsOfCluster(topology, other).filter(isActive).length;
    if (active <= mostActive) continue;
    best = other;
    mostActive = active;
  }
  return best;
}

/** The clusters that the lead of `cluster` has adopted. They are all in its sector. */
export function adoptedBy(topology: Topology, roleTable: RoleTable, cluster: number): number[] {
  const siblings = clustersOfSector(topology, Math.floor(cluster / topology.clustersPerSector));
  return siblings.filter((other) => roleTable.adopterOf(other) === cluster);
}

/**
 * The thread that coordinates a sector while the sector's own thread is down: the next running worker, or main if there
 * is none. Threads are numbered from 0 (main) to `threads` − 1.
 */
export function backupThread(
  thread: number,
  threads: number,
  isRunning: (thread: number) => boolean,
): number {
  const workers = threads - 1;
  for (let i = 1; i < workers; i++) {
    const other = 1 + ((thread - 1 + i) % workers);
    if (isRunning(other)) return other;
  }
  return 0;
}
