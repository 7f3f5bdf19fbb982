/**
 * Aggregation of registry rows: a lead folds its agents' rows into a cluster summary, and a coordinator folds its
 * clusters' summaries into a sector summary. Each fold is one pass over shared columns and allocates nothing. The
 * lead's fold also runs its agents' heartbeats, since both must visit every row.
 *
 *     registry rows ── foldCluster ──▶ cluster row ── foldSector ──▶ sector row ── readGlobalStats
 *        30 each                          10 each                        all
 */

import { p95Needs, p95OfTop } from "../primitives/quantile.ts";
import type { Topology } from "../topology/topology.ts";
import { ACTIVE, OFFLINE, QUARANTINED, VACANT_SLOT } from "./agent-state.ts";
import { heartbeat, isBeating } from "./heartbeat.ts";
import { reportedState } from "./presence.ts";
import { FLAG_DEGRADED, FLAG_SPIKING, FLAG_UNSTABLE, type Registry } from "./registry.ts";
import type { ClusterSummaries, SectorSummaries } from "./summary-columns.ts";

// As in heartbeat.ts: V8 inlines a module's own constants, but not imported ones.
const HAS_SCORE = ACTIVE;
const UP = ACTIVE;
const GONE = OFFLINE;
const LOCKED_UP = QUARANTINED;
/** Width of the range of state codes that have a score. */
const SCORED_STATES = QUARANTINED - ACTIVE;
const VACANT = VACANT_SLOT;
const SLOW = FLAG_DEGRADED;
const UNSTABLE = FLAG_UNSTABLE;
const SPIKING = FLAG_SPIKING;

/** The largest scores of the cluster being folded, largest first. One cluster is folded at a time. */
const top: Float64Array = new Float64Array(64);

/**
 * Runs the heartbeat of a cluster's running agents and updates its summary at `nowMs` (mesh clock). Call on the thread
 * that owns the cluster. `cluster` is a mesh-wide index. Offline and quarantined agents keep their last score in the
 * statistics. Agents that have not started or have stopped have no score. Vacant slots are not counted.
 */
export function foldCluster(
  registry: Registry,
  topology: Topology,
  summaries: ClusterSummaries,
  cluster: number,
  nowMs: number,
): void {
  const { score: scores, flags } = registry;
  const from = cluster * topology.agentsPerCluster;
  const to = from + topology.agentsPerCluster;
  const kept = p95Needs(topology.agentsPerCluster);
  top.fill(-1, 0, kept);
  let scored = 0;
  let active = 0;
  let offline = 0;
  let quarantined = 0;
  let vacant = 0;
  let degraded = 0;
  let unstable = 0;
  let spiking = 0;
  let sum = 0;
  let lowest = Infinity;
  let highest = -Infinity;
  let fastest = from;
  let slowest = from;
  for (let row = from; row < to; row++) {
    const state = reportedState(registry, row);
    // One unsigned comparison checks both ends of the range.
    if ((state - HAS_SCORE) >>> 0 > SCORED_STATES) {
      if (state === VACANT) vacant++;
      continue;
    }
    if (isBeating(state)) {
      heartbeat(registry, row, nowMs);
      const found = flags[row];
      // Branch-free: sum the flag bits as they are, and divide by their values below.
      degraded += found & SLOW;
      unstable += found & UNSTABLE;
      spiking += found & SPIKING;
      if (state === UP) active++;
    } else if (state === GONE) offline++;
    else if (state === LOCKED_UP) quarantined++;
    // Use the stored score, so that recomputing the summary from the registry gives the same figures.
    const score = scores[row];
    scored++;
    sum += score;
    if (score < lowest) {
      lowest = score;
      fastest = row;
    }
    if (score > highest) {
      highest = score;
      slowest = row;
    }
    if (score > top[kept - 1]) insert(score, kept);
  }
  summaries.agentCount[cluster] = to - from - vacant;
  summaries.activeCount[cluster] = active;
  summaries.scoredCount[cluster] = scored;
  summaries.offlineCount[cluster] = offline;
  summaries.quarantinedCount[cluster] = quarantined;
  summaries.degradedCount[cluster] = degraded / SLOW;
  summaries.unstableCount[cluster] = unstable / UNSTABLE;
  summaries.spikingCount[cluster] = spiking / SPIKING;
  summaries.meanImpedance[cluster] = scored > 0 ? sum / scored : 0;
  summaries.p95Impedance[cluster] = p95OfTop(top, scored);
  summaries.slowestAgent[cluster] = slowest;
  summaries.fastestAgent[cluster] = fastest;
  summaries.lastUpdatedMs[cluster] = nowMs;
}

/** Updates a sector's summary from those of its clusters that have reported. Call on the sector's thread. */
export function foldSector(
  clusters: ClusterSummaries,
  topology: Topology,
  sectors: SectorSummaries,
  sector: number,
  nowMs: number,
): void {
  const from = sector * topology.clustersPerSector;
  const to = from + topology.clustersPerSector;
  let reported = 0;
  let scored = 0;
  let total = 0;
  let active = 0;
  let sum = 0;
  let healthiest = from;
  let leastHealthy = from;
  for (let cluster = from; cluster < to; cluster++) {
    if (clusters.lastUpdatedMs[cluster] === 0 || clusters.agentCount[cluster] === 0) continue;
    reported++;
    total += clusters.agentCount[cluster];
    active += clusters.activeCount[cluster];
    if (clusters.scoredCount[cluster] === 0) continue;
    const mean = clusters.meanImpedance[cluster];
    if (scored === 0 || mean < clusters.meanImpedance[healthiest]) healthiest = cluster;
    if (scored === 0 || mean > clusters.meanImpedance[leastHealthy]) leastHealthy = cluster;
    scored++;
    sum += mean;
  }
  sectors.clusterCount[sector] = reported;
  sectors.totalAgents[sector] = total;
  sectors.activeAgents[sector] = active;
  sectors.scoredClusters[sector] = scored;
  sectors.meanImpedance[sector] = scored > 0 ? sum / scored : 0;
  sectors.healthiestCluster[sector] = healthiest;
  sectors.sickestCluster[sector] = leastHealthy;
  sectors.lastUpdatedMs[sector] = nowMs;
}

/** Inserts a score among the largest `kept`, dropping the smallest. */
function insert(score: number, kept: number): void {
  let place = kept - 1;
  while (place > 0 && top[place - 1] < score) {
    top[place] = top[place - 1];
    place--;
  }
  top[place] = score;
}
