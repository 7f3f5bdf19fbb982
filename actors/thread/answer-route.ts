import { leadOf, sectorOf } from "../../base/coordination/topology/topology.ts";
import type { ThreadView } from "./memory.ts";

/** What {@link threadOfAsker} gives for an agent whose sector has left this node, so that its asks have ended. */
export const GONE = -1;

/**
 * The thread on which an agent's asks wait for their answers. A sector that is leaving this node is placed on main, which
 * holds its new messages, but its agents still drain on the thread of its leads.
 */
export function threadOfAsker({ placement, topology }: ThreadView, asker: number): number {
  const thread = placement[asker];
  const sector = thread === 0 ? sectorOf(topology, asker) : -1;
  if (sector < 0) return thread;
  return placement[leadOf(topology, sector * topology.clustersPerSector)] || GONE;
}
