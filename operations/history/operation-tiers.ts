/**
 * Reconstructs an operation's path down the tree and back from its sectors' reports:
 *
 *   created ─▶ taken by the sector ─▶ (gate) ─▶ planned by its leads ─▶ sent ─▶ READY ─▶ acted
 *                                                                                  │
 *   arrived at main ◀─ reported by the sector ◀─ folded: a cluster's last answer ◀─┘
 */

import type {
  AgentPath,
  ClusterHop,
  PathOutcome,
  SectorHop,
} from "../../base/api/services/trace-api.ts";
import { getOrCreate } from "../../base/coordination/primitives/bounded-map.ts";
import { firstAfter } from "../../base/coordination/primitives/quantile.ts";
import {
  MARK_ACTED,
  MARK_CONFLICT,
  MARK_FAILED,
  MARK_NONE,
  MARK_PLANNED,
  MARK_READY,
  MARK_SENT,
  MARK_SKIPPED,
  markIn,
  type OperationMark,
} from "../../base/coordination/registry/operation-mark.ts";
import { addressOf, sectorAddress } from "../../base/coordination/topology/address.ts";
import type { IndexRange } from "../../base/coordination/topology/placement.ts";
import { clusterOf, leadOf, type Topology } from "../../base/coordination/topology/topology.ts";
import {
  ROW_ACT_ERROR,
  ROW_LEAD,
  ROW_READY_ERROR,
  ROW_RELEASE_ERROR,
  rowFloats,
} from "../../mailbox/operation-frame.ts";
import { bitsOf, type SectorShare } from "../orchestrator/gather.ts";
import { ProgressMap } from "../sector/sector-progress.ts";

/** The fields of a sector's share that a trace needs. */
export type ShareRecord = Pick<
  SectorShare,
  "sector" | "map" | "maps" | "rows" | "takenMs" | "plannedMs" | "reportedMs" | "arrivedMs"
>;

/** What is kept of an operation. Times are ms of the mesh clock. */
export interface TierRecord {
  /** Its number. */
  readonly operation: number;
  readonly createdMs: number;
  /** T; 0 means as soon as possible. */
  readonly arrivalMs: number;
  readonly shares: readonly ShareRecord[];
  /** The address that an agent's or a lead's row had at the start. Default: its present one. */
  readonly addressOf?: (row: number) => string;
  /** The registry's current per-agent marks; undefined for an ended operation, where only reports count. */
  readonly marks?: Uint8Array | undefined;
}

/** A sector's hop with its clusters' hops. */
export interface SectorTier {
  readonly hop: SectorHop;
  readonly clusters: readonly ClusterHop[];
}

/** An agent's raw times, before they are converted to an `AgentPath`. */
interface AgentTimes {
  readonly share: ShareRecord;
  readonly agent: number;
  readonly mark: OperationMark;
  /** NaN where it is not known. */
  readonly plannedMs: number;
  readonly sentMs: number;
  readonly readyMs: number;
  readonly actedMs: number;
}

const OUTCOMES: Readonly<Record<OperationMark, PathOutcome>> = {
  [MARK_NONE]: "transit",
  [MARK_SENT]: "transit",
  [MARK_READY]: "ready",
  [MARK_ACTED]: "acted",
  [MARK_CONFLICT]: "conflict",
  [MARK_FAILED]: "failed",
  [MARK_SKIPPED]: "skipped",
  [MARK_PLANNED]: "planned",
};

/** The hops of all sectors and clusters that took part, in order. */
export function tiersOf(record: TierRecord, topology: Topology): SectorTier[] {
  return record.shares.map((share) => {
    const all = [...timesOf(record, share, topology)];
    const byCluster = new Map<number, AgentTimes[]>();
    for (const times of all)
      getOrCreate(byCluster, clusterOf(topology, times.agent), () => []).push(times);
    const clusters = Array.from(byCluster, ([cluster, agents]) =>
      hopOf(addressAt(record, topology, leadOf(topology, cluster)), agents),
    );
    const { takenMs, plannedMs, reportedMs, arrivedMs } = share;
    const hop: SectorHop = {
      ...hopOf(sectorAddress(share.sector), all),
      ...(takenMs > 0 && { takenMs }),
      ...(plannedMs > 0 && { plannedMs }),
      ...(reportedMs > 0 && { reportedMs }),
      ...(arrivedMs > 0 && { arrivedMs }),
    };
    return { hop, clusters };
  });
}

/** Aggregates agents: their counts, the first send and the last answer. */
function hopOf(address: string, agents: readonly AgentTimes[]): ClusterHop {
  let sentMs = Number.POSITIVE_INFINITY;
  let foldedMs = 0;
  let actedMs = 0;
  for (const times of agents) {
    if (times.sentMs < sentMs) sentMs = times.sentMs;
    if (times.readyMs > foldedMs) foldedMs = times.readyMs;
    if (times.actedMs > actedMs) actedMs = times.actedMs;
  }
  return {
    address,
    agents: agents.length,
    ready: agents.filter(({ mark }) => mark === MARK_READY || mark === MARK_ACTED).length,
    ...(Number.isFinite(sentMs) && { sentMs }),
    ...(foldedMs > 0 && { foldedMs }),
    ...(actedMs > 0 && { actedMs }),
  };
}

/** The `limit` slowest paths: agents without an answer first, then from the latest answer to the earliest. */
export function slowestPaths(
  record: TierRecord,
  tiers: readonly SectorTier[],
  topology: Topology,
  spans: readonly IndexRange[] | undefined,
  limit: number,
): { readonly paths: readonly AgentPath[]; readonly total: number } {
  // In descending order; ties keep the order of the agents.
  const slowest: AgentTimes[] = [];
  let total = 0;
  for (const share of record.shares) {
    const first = share.sector * topology.agentsPerSector;
    if (spans?.every((span) => span.to <= first || span.from >= first + topology.agentsPerSector))
      continue;
    for (const times of timesOf(record, share, topology)) {
      const { agent } = times;
      if (spans?.every(({ from, to }) => agent < from || agent >= to)) continue;
      total++;
      const slowness = slownessOf(times);
      if (slowest.length === limit && slowness <= slownessOf(slowest[limit - 1])) continue;
      const place = firstAfter(slowest, (other) => slownessOf(other) < slowness);
      slowest.splice(place, 0, times);
      if (slowest.length > limit) slowest.pop();
    }
  }
  const paths = slowest.map((times) =>
    pathOf(record, times, tiers[record.shares.indexOf(times.share)], topology),
  );
  return { paths, total };
}

function addressAt(record: TierRecord, topology: Topology, row: number): string {
  return record.addressOf?.(row) ?? addressOf(topology, row);
}

function pathOf(
  record: TierRecord,
  times: AgentTimes,
  tier: SectorTier,
  topology: Topology,
): AgentPath {
  const { agent, mark, plannedMs, sentMs, readyMs, actedMs } = times;
  const known = Object.entries({ plannedMs, sentMs, readyMs, actedMs });
  const lead = addressAt(record, topology, leadOf(topology, clusterOf(topology, agent)));
  return {
    address: addressAt(record, topology, agent),
    outcome: OUTCOMES[mark],
    sector: tier.hop,
    cluster: tier.clusters.find(({ address }) => address === lead) as ClusterHop,
    ...Object.fromEntries(known.filter(([, ms]) => !Number.isNaN(ms))),
  };
}

/** Sorts as slower than any real time. */
const FAILED_SLOWNESS = 1e300;

function slownessOf({ mark, readyMs }: AgentTimes): number {
  if (mark === MARK_NONE || mark === MARK_SENT || mark === MARK_PLANNED) return Infinity;
  if (mark === MARK_FAILED) return FAILED_SLOWNESS;
  return mark === MARK_SKIPPED ? -1 : readyMs || 0;
}

/** Each agent's times from the share's rows and bitmaps, in index order. */
function* timesOf(
  record: TierRecord,
  share: ShareRecord,
  topology: Topology,
): Iterable<AgentTimes> {
  const { arrivalMs, createdMs } = record;
  const timed = arrivalMs > 0;
  const { rows } = share;
  const stride = rowFloats(timed);
  const column = (at: number, column: number): number => rows?.[at + column] ?? Number.NaN;
  let place = 0;
  for (const bit of bitsOf(share.map)) {
    const agent = share.sector * topology.agentsPerSector + bit;
    const mark = markOf(record, share, bit, agent);
    const at = place++ * stride;
    if (timed) {
      const plannedMs = mark === MARK_SKIPPED ? Number.NaN : arrivalMs - column(at, ROW_LEAD);
      const sentMs = plannedMs + column(at, ROW_RELEASE_ERROR);
      const readyMs = arrivalMs + column(at, ROW_READY_ERROR);
      const actedMs = arrivalMs + column(at, ROW_ACT_ERROR);
      yield { share, agent, mark, plannedMs, sentMs, readyMs, actedMs };
    } else {
      // Without a T nothing is scheduled: a lead sends to its agents as soon as it has its part.
      const sentMs = share.plannedMs > 0 ? share.plannedMs : Number.NaN;
      const readyMs = createdMs + column(at, 0);
      yield { share, agent, mark, plannedMs: Number.NaN, sentMs, readyMs, actedMs: Number.NaN };
    }
  }
}

/** An agent's outcome from its sector's report, or from its registry mark until the sector has reported. */
function markOf(record: TierRecord, share: ShareRecord, bit: number, agent: number): OperationMark {
  const has = (map: number): boolean =>
    (share.maps[map * share.map.length + (bit >>> 5)] & (1 << (bit & 31))) !== 0;
  if (has(ProgressMap.SKIPPED)) return MARK_SKIPPED;
  if (has(ProgressMap.CONFLICT)) return MARK_CONFLICT;
  if (has(ProgressMap.FAILED)) return MARK_FAILED;
  if (has(ProgressMap.ACTED)) return MARK_ACTED;
  if (has(ProgressMap.DONE)) return MARK_READY;
  if (record.marks === undefined || share.arrivedMs > 0) return MARK_SENT;
  return markIn(record.marks[agent], record.operation) as OperationMark;
}
