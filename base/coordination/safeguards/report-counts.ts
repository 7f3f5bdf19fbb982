/**
 * Shared-memory counters per cluster: its agents' timing self-reports, and how many of them shifted. The cluster's
 * thread writes them and main reads them (`impedance-watch.ts`). They wrap at 2³².
 */
import type { Topology } from "../topology/topology.ts";

const COLUMNS = 3;

/** Bytes of a mesh's report counters. */
export function reportCountsBytes({ clusters }: Topology): number {
  return clusters * COLUMNS * 4;
}

/** The counts by cluster, as seen by one thread. */
export interface ReportCounts {
  readonly reports: Uint32Array;
  readonly faster: Uint32Array;
  readonly slower: Uint32Array;
}

/** Creates the column views over a buffer of at least {@link reportCountsBytes}. */
export function createReportCounts(buffer: ArrayBufferLike, { clusters }: Topology): ReportCounts {
  const column = (place: number): Uint32Array =>
    new Uint32Array(buffer, place * clusters * 4, clusters);
  return { reports: column(0), faster: column(1), slower: column(2) };
}
