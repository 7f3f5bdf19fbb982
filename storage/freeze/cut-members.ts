/** The members in a mesh snapshot. */
import type { Cut, CutMessage, CutSnapshot } from "../../base/api/mesh/cut.ts";
import { NOT_STARTED, VACANT_SLOT } from "../../base/coordination/registry/agent-state.ts";
import type { Registry } from "../../base/coordination/registry/registry.ts";
import { membersAmong } from "../../base/coordination/topology/member-record.ts";
import {
  bindMembers,
  topologyWithMembers,
} from "../../base/coordination/topology/stored-members.ts";
import type { Topology } from "../../base/coordination/topology/topology.ts";
import { hasAgentAt, isLiveRow } from "../../base/coordination/topology/tree.ts";

/**
 * Gives a new snapshot of a mesh the members whose records are among `snapshots`. Those decide, because main's table follows
 * them only when they are on disk.
 */
export function withMembers(cut: Cut, topology: Topology, snapshots: readonly CutSnapshot[]): Cut {
  const table = topology.tree?.members;
  if (table === undefined) return cut;
  const { lastRef = 0, records = [] } = membersAmong(snapshots) ?? {};
  const members = { lastRef: Math.max(lastRef, table.lastRef), records };
  const stored = topologyWithMembers({ topology: cut.topology, members });
  // A file has no stamps.
  const messages = cut.messages.map(({ stamp, ...message }) =>
    isForFormerMember(stored, { ...message, stamp: stamp ?? 0 })
      ? { ...message, target: table.formerRow }
      : message,
  );
  return { ...cut, members, messages };
}

/** Whether a stored message or dead letter is for a member that has left. `topology` knows the stored members. */
export function isForFormerMember(
  { tree, leadBase }: Topology,
  { target, stamp }: Pick<CutMessage, "target" | "stamp">,
): boolean {
  if (tree?.members === undefined || !isLiveRow(tree, target)) return target === leadBase;
  return !hasAgentAt(tree, target) || tree.members.isForFormer(target, stamp ?? 0);
}

/** Makes a snapshot's members known to a mesh that starts, and leaves its other live places vacant. */
export function restoreMembers(topology: Topology, { state }: Registry, { members }: Cut): void {
  const { tree, agents } = topology;
  if (tree?.members === undefined) return;
  bindMembers(topology, members);
  for (let row = 0; row < agents; row++) {
    if (!isLiveRow(tree, row)) continue;
    if (!hasAgentAt(tree, row)) state[row] = VACANT_SLOT;
    else if (state[row] === VACANT_SLOT) state[row] = NOT_STARTED;
  }
}
