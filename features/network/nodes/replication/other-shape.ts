/** Carries calls and dead letters from a journal to a node with another `maxActive` or `workers`, whose rows differ. */
import { isDeepStrictEqual } from "node:util";
import { coordinatorOfName } from "../../../../actors/thread/addresses.ts";
import type { CutMessage } from "../../../../base/api/mesh/cut.ts";
import { agentOf, isCall } from "../../../../base/api/named/call.ts";
import {
  coordinatorOf,
  isNamedRow,
  sectorOf,
  type Topology,
  type TopologySize,
} from "../../../../base/coordination/topology/topology.ts";

/** Whether two meshes both have named agents, and the same fixed agents or none. Only `maxActive` may differ. */
export function hasSameAgents(one: TopologySize, other: TopologySize): boolean {
  if (!one.named || !other.named) return false;
  if (one.clustersPerSector === 0) return other.clustersPerSector === 0;
  const fields = ["sectors", "clustersPerSector", "agentsPerCluster", "growth", "tree"] as const;
  return fields.every((field) => isDeepStrictEqual(one[field], other[field]));
}

/** The message with the rows that its target and sender have in `to`. `value` is its decoded payload. */
export function readdressed<Message extends Pick<CutMessage, "target" | "sender">>(
  message: Message,
  value: unknown,
  from: Topology,
  to: Topology,
): Message {
  const isFixed = (row: number): boolean => row < from.agents && !isNamedRow(from, row);
  const isResized = from.named !== to.named || from.sectors !== to.sectors;

  function rowOf(row: number, ifNamed: () => number): number {
    // A child ended with its process, so any child's row stands for it.
    if (row >= from.orchestrator)
      return Math.min(row - from.orchestrator + to.orchestrator, to.rows - 1);
    if (!isResized || row < 0) return row;
    return isFixed(row)
      ? sectorOf(from, row) * to.agentsPerSector + (row % from.agentsPerSector)
      : ifNamed();
  }

  const coordinator = (): number =>
    isCall(value) ? coordinatorOfName(to, agentOf(value)) : coordinatorOf(to, 0);
  return {
    ...message,
    target: rowOf(message.target, coordinator),
    sender: rowOf(message.sender, () => to.orchestrator),
  };
}
