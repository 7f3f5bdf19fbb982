/**
 * Cluster and sector summaries in shared memory, one row each. As in the registry, the sector's thread writes and any
 * thread reads. `aggregate.ts` fills them and `summary.ts` reads them. A row that was never filled has `lastUpdatedMs`
 * 0.
 */
import { type Column, columnViews, tableBytes } from "../primitives/columns.ts";
import type { Topology } from "../topology/topology.ts";

/** One row per cluster, by mesh-wide index. */
export interface ClusterSummaries {
  readonly rows: number;
  /** When the row was last filled, ms of the mesh clock; 0 if never. */
  readonly lastUpdatedMs: Float64Array;
  /** Mean impedance score of the scored agents. */
  readonly meanImpedance: Float64Array;
  /** 95th percentile of their scores, by Python's exclusive method. May exceed 1000 in a small cluster. */
  readonly p95Impedance: Float64Array;
  /** Agents that belong to the cluster. */
  readonly agentCount: Int32Array;
  /** Agents in state active. */
  readonly activeCount: Int32Array;
  /** Agents that have a score: all that have been up and were not stopped. */
  readonly scoredCount: Int32Array;
  readonly offlineCount: Int32Array;
  readonly quarantinedCount: Int32Array;
  /** Agents up and flagged slow. */
  readonly degradedCount: Int32Array;
  /** Agents up and flagged unstable. */
  readonly unstableCount: Int32Array;
  /** Agents up and flagged with a spike; several at once are escalated. */
  readonly spikingCount: Int32Array;
  /** Index of the agent with the highest score; meaningless while `scoredCount` is 0. */
  readonly slowestAgent: Int32Array;
  /** Index of the agent with the lowest score; meaningless while `scoredCount` is 0. */
  readonly fastestAgent: Int32Array;
}

/** One row per sector. */
export interface SectorSummaries {
  readonly rows: number;
  /** When the row was last filled, ms of the mesh clock; 0 if never. */
  readonly lastUpdatedMs: Float64Array;
  /** Unweighted mean of the clusters' means. */
  readonly meanImpedance: Float64Array;
  /** Clusters that have reported. */
  readonly clusterCount: Int32Array;
  readonly totalAgents: Int32Array;
  readonly activeAgents: Int32Array;
  /** Clusters with a score: `healthiestCluster` and `sickestCluster` are among them. */
  readonly scoredClusters: Int32Array;
  /** Mesh-wide index of the cluster with the lowest mean; meaningless while none is scored. */
  readonly healthiestCluster: Int32Array;
  readonly sickestCluster: Int32Array;
}

type ClusterColumns = Omit<ClusterSummaries, "rows">;
type SectorColumns = Omit<SectorSummaries, "rows">;

const CLUSTER_LAYOUT: readonly Column<keyof ClusterColumns>[] = [
  ["lastUpdatedMs", "f64"],
  ["meanImpedance", "f64"],
  ["p95Impedance", "f64"],
  ["agentCount", "i32"],
  ["activeCount", "i32"],
  ["scoredCount", "i32"],
  ["offlineCount", "i32"],
  ["quarantinedCount", "i32"],
  ["degradedCount", "i32"],
  ["unstableCount", "i32"],
  ["spikingCount", "i32"],
  ["slowestAgent", "i32"],
  ["fastestAgent", "i32"],
];

const SECTOR_LAYOUT: readonly Column<keyof SectorColumns>[] = [
  ["lastUpdatedMs", "f64"],
  ["meanImpedance", "f64"],
  ["clusterCount", "i32"],
  ["totalAgents", "i32"],
  ["activeAgents", "i32"],
  ["scoredClusters", "i32"],
  ["healthiestCluster", "i32"],
  ["sickestCluster", "i32"],
];

/** Bytes of the summaries of all clusters of a mesh. */
export function clusterSummariesBytes(topology: Topology): number {
  return tableBytes(CLUSTER_LAYOUT, topology.clusters);
}

/** Bytes of the summaries of all sectors of a mesh. */
export function sectorSummariesBytes(topology: Topology): number {
  return tableBytes(SECTOR_LAYOUT, topology.sectors);
}

/** Creates a view of the cluster summaries. Throws RangeError if the buffer is too small. */
export function createClusterSummaries(
  buffer: ArrayBufferLike,
  topology: Topology,
): ClusterSummaries {
  const rows = topology.clusters;
  return Object.freeze({ rows, ...columnViews<ClusterColumns>(CLUSTER_LAYOUT, buffer, rows) });
}

/** Creates a view of the sector summaries. Throws RangeError if the buffer is too small. */
export function createSectorSummaries(
  buffer: ArrayBufferLike,
  topology: Topology,
): SectorSummaries {
  const rows = topology.sectors;
  return Object.freeze({ rows, ...columnViews<SectorColumns>(SECTOR_LAYOUT, buffer, rows) });
}
