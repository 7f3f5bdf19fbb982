import type { Gather, SectorShare } from "../../../../operations/orchestrator/gather.ts";
import type { ActLease } from "./act-lease.ts";
import type { SectorMap } from "./sector-map.ts";

/** Every node sends something each second, so one that has not for this long is unreachable, ms. */
const SILENT_MS = 1_500;

/** What this node has observed of another. Times are ms of the mesh clock. */
export interface PeerState {
  /** When its link last delivered anything. */
  readonly heardMs: number;
  /** When its lease ends, unless it has renewed it unseen. */
  readonly leaseEndMs: number;
  /** The measured round trip, ms; 0 before the first. */
  readonly roundTripMs: number;
}

/** What {@link faultOf} judges by. */
export interface FaultEvidence {
  readonly lease: ActLease;
  readonly map: SectorMap;
  readonly peers: ReadonlyMap<string, PeerState>;
  /** By sector: the last other node that its part has left, and when, ms of the mesh clock. */
  readonly departures: ReadonlyMap<number, { readonly node: string; readonly atMs: number }>;
  /** Whether reports of this node's sectors still wait for the shared store. */
  readonly awaitsCommit: boolean;
  readonly nowMs: number;
}

/** The fault of a node that explains the unfinished agents of an ended operation's part; undefined if there is none. */
export function faultOf(
  { plan }: Gather,
  { sector, final, fault }: SectorShare,
  { lease, map, peers, departures, awaitsCommit, nowMs }: FaultEvidence,
): SectorShare["fault"] {
  if (fault !== undefined) return fault;
  // A wave that fails at the sectors ends before its T.
  const dueMs = plan.arrivalMs > 0 && plan.arrivalMs <= nowMs ? plan.arrivalMs : plan.createdMs;
  if (!final && (awaitsCommit || lease.wasEndedAfter(dueMs))) return "lease";
  const left = departures.get(sector);
  if (left !== undefined && left.atMs > dueMs && !peers.has(left.node)) return "node";
  if (final || map.isHere(sector)) return undefined;
  const peer = peers.get(map.hostOf(sector).node ?? "");
  if (peer === undefined || peer.heardMs < Math.max(dueMs, nowMs - SILENT_MS)) return "node";
  return peer.leaseEndMs < nowMs ? "lease" : undefined;
}
