/**
 * Decides from the summaries which clusters and sectors are failing. The code that isolates them and the check that no
 * healthy part gets isolated share this definition.
 */
import type { ClusterSummary } from "../registry/summary.ts";

type Reported = Pick<ClusterSummary, "activeCount" | "agentCount" | "lastUpdatedMs">;

/** A coordinator or lead that has not reported for this long is silent, ms. */
export const SILENT_MS = 30_000;
/** A cluster with a smaller share of active agents is failing. */
const CLUSTER_FAILS = 0.8;
/** A sector is failing as a whole if more than this share of its clusters are. */
const WIDESPREAD = 0.5;

/** Whether a cluster is silent, or too few of its agents are active. */
export function clusterFails(
  { activeCount, agentCount, lastUpdatedMs }: Reported,
  nowMs: number,
): boolean {
  return nowMs - lastUpdatedMs > SILENT_MS || activeCount < CLUSTER_FAILS * agentCount;
}

/** Whether so many of a sector's clusters are failing that the whole sector should be isolated. */
export function isWidespread(failing: number, clusters: number): boolean {
  return failing > WIDESPREAD * clusters;
}
