/** Gives a topology the members that were stored with it. */
import { decodeMember, type MemberRecords, NO_MEMBER_REF } from "./member-record.ts";
import { createTopology, type Topology, type TopologyOptions } from "./topology.ts";

/** Binds stored members in the empty table of a topology, if it has one. */
export function bindMembers({ tree }: Topology, members: MemberRecords | undefined): void {
  const table = tree?.members;
  if (table === undefined) return;
  // The rows of leads are the highest, and a cluster comes before its agents.
  for (const { agent, bytes } of members?.records.toReversed() ?? [])
    table.bind(agent, decodeMember(bytes));
}

/** A topology that knows these members, in memory that no mesh shares. Throws as `createTopology` does. */
export function topologyWithMembers(stored: {
  readonly topology: TopologyOptions;
  readonly members?: MemberRecords | undefined;
}): Topology {
  const topology = createTopology(stored.topology);
  const table = topology.tree?.members;
  table?.attach(new ArrayBuffer(table.bytes));
  bindMembers(topology, stored.members);
  return topology;
}

/** The highest ref that a member has had, in this tree or an earlier one. */
export function lastMemberRefOf({ refs }: Topology, members: MemberRecords | undefined): number {
  return Math.max(NO_MEMBER_REF, members?.lastRef ?? 0, refs?.table.lastMember ?? 0);
}
