/**
 * Cluster and sector summaries in shared memory, one row each. As in the registry, the sector's thread writes and any
 * thread reads. `aggregate.ts` fills them and `summary.ts` reads them. A row that was never filled has `lastUpdatedMs`
 * 0.
 */
import { type Columns, columnViews, tableBytes } from "../primitives/columns.ts";
import type { Topology } from "../topology/topology.ts";

const CLUSTER_LAYOUT = {
  /** When the row was last filled, ms of the mesh clock; 0 if never. */
  lastUpdatedMs: "f64",
  /** Mean impedance score of the scored agents. */
  meanImpedance: "f64",
  /** 95th percentile of their scores, by Python's exclusive method. May exceed 1000 in a small cluster. */
  p95Impedance: "f64",
  /** Agents that belong to the cluster. */
  agentCount: "i32",
  /** Agents in state active. */
  activeCount: "i32",
  /** Agents that have a score: all that have been up and were not stopped. */
  scoredCount: "i32",
  offlineCount: "i32",
  quarantinedCount: "i32",
  /** Agents up and flagged slow. */
  degradedCount: "i32",
  /** Agents up and flagged unstable. */
  unstableCount: "i32",
  /** Agents up and flagged with a spike; several at once are escalated. */
  spikingCount: "i32",
  /** Index of the agent with the highest score; meaningless while `scoredCount` is 0. */
  slowestAgent: "i32",
  /** Index of the agent with the lowest score; meaningless while `scoredCount` is 0. */
  fastestAgent: "i32",
} as const;

const SECTOR_LAYOUT = {
  /** When the row was last filled, ms of the mesh clock; 0 if never. */
  lastUpdatedMs: "f64",
  /** Unweighted mean of the clusters' means. */
  meanImpedance: "f64",
  /** Clusters that have reported. */
  clusterCount: "i32",
  totalAgents: "i32",
  activeAgents: "i32",
  /** Clusters with a score: `healthiestCluster` and `sickestCluster` are among them. */
  scoredClusters: "i32",
  /** Mesh-wide index of the cluster with the lowest mean; meaningless while none is scored. */
  healthiestCluster: "i32",
  sickestCluster: "i32",
} as const;

/** One row per cluster, by mesh-wide index. */
export interface ClusterSummaries extends Columns<typeof CLUSTER_LAYOUT> {
  readonly rows: number;
}

/** One row per sector. */
export interface SectorSummaries extends Columns<typeof SECTOR_LAYOUT> {
  readonly rows: number;
}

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
  return Object.freeze({ rows, ...columnViews(CLUSTER_LAYOUT, buffer, rows) });
}

/** Creates a view of the sector summaries. Throws RangeError if the buffer is too small. */
export function createSectorSummaries(
  buffer: ArrayBufferLike,
  topology: Topology,
): SectorSummaries {
  const rows = topology.sectors;
  return Object.freeze({ rows, ...columnViews(SECTOR_LAYOUT, buffer, rows) });
}
