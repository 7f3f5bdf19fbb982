import { namedRowsOf, type Topology } from "../../base/coordination/topology/topology.ts";
import type { ThreadContext } from "../thread/context.ts";
import { hashOf } from "../thread/names.ts";

/** The name hash of a message that is no call of a named agent. */
export const NO_NAME = -1;

/** Whether `target` is a coordinator, to which the calls of its sector's named agents are addressed. */
export function takesCalls(
  { named, coordinatorBase, orchestrator }: Topology,
  target: number,
): boolean {
  return named > 0 && target >= coordinatorBase && target < orchestrator;
}

/** The hash of the name that a message calls, or {@link NO_NAME}. */
export function nameHashOf(topology: Topology, target: number, message: unknown): number {
  const isCall =
    takesCalls(topology, target) && Array.isArray(message) && typeof message[0] === "string";
  return isCall ? hashOf(message[0]) : NO_NAME;
}

/**
 * The row under which messages for a target are queued and counted on their way. A named agent's own row changes, and
 * is unknown on other nodes, so its hash picks one of its sector's.
 */
export function queueRowOf(topology: Topology, target: number, nameHash: number): number {
  if (nameHash === NO_NAME) return target;
  const { from, to } = namedRowsOf(topology, target - topology.coordinatorBase);
  return from + (nameHash % (to - from));
}

/**
 * The row whose depth tells a sender how far its target is behind. For a named agent that has no row, that is the
 * coordinator's, which counts the calls that wait for one. Unless `isExact`, it is also that for an agent whose
 * mailbox has capacity, which spares a scan of the sector.
 */
export function mailboxRowOf(
  { view, plan }: ThreadContext,
  target: number,
  nameHash: number,
  isExact = false,
): number {
  const { names, gauge, registry, placement, topology } = view;
  if (nameHash === NO_NAME || names === undefined) return target;
  if (placement[target] === 0) return queueRowOf(topology, target, nameHash);
  let row = gauge.fullRowOf(nameHash, names, registry.queueDepth);
  if (row < 0 && (isExact || registry.queueDepth[target] >= plan.bounds.maxMessages))
    row = names.rowOfHash(nameHash);
  return row < 0 ? target : row;
}
