import type { ThreadView } from "../../actors/thread/memory.ts";
import { coordinatorOf, isNamedRow } from "../../base/coordination/topology/topology.ts";
import type { Gather } from "./gather.ts";

/**
 * Whether an unfinished operation goes to a named agent. It addresses the agent's row, so it can be resumed only if a stop
 * leaves that agent in the journal.
 */
export function addressesNamedAgents(
  gathers: readonly Gather[],
  { topology }: ThreadView,
): boolean {
  for (const { shares } of gathers)
    for (const share of shares.values())
      for (let bit = 0; bit < share.agents; bit++)
        if (share.addresses(bit) && isNamedRow(topology, share.sector * share.agents + bit))
          return true;
  return false;
}

/** The parts on this node's workers of the operations whose T is after `ms` of the mesh clock. */
export function countPartsDueAfter(
  gathers: readonly Gather[],
  view: ThreadView,
  ms: number,
): number {
  const { placement, topology } = view;
  // After a takeover, the resumed operation and the lost node's relayed one share this node's parts.
  const parts = new Set<string>();
  for (const { plan, shares } of gathers) {
    if (plan.arrivalMs <= ms) continue;
    for (const { sector, sent, final } of shares.values())
      if (sent && !final && placement[coordinatorOf(topology, sector)] !== 0)
        parts.add(`${plan.facts.messageId} ${sector}`);
  }
  return parts.size;
}
