/** Finds the member of a dead letter by its ref, because its row and its name may belong to another by now. */
import type { CutDeadLetter } from "../../base/api/mesh/cut.ts";
import { addressOf } from "../../base/coordination/topology/address.ts";
import { NO_MEMBER_REF } from "../../base/coordination/topology/member-record.ts";
import type { Topology } from "../../base/coordination/topology/topology.ts";
import { isLiveRow } from "../../base/coordination/topology/tree.ts";

/** What a dead letter calls a removed member whose name is no longer known, as after a restart. */
const REMOVED_MEMBER = "removed-member";

/** Whether a message for this row is for a member, or for one that was removed. */
export function isMemberTarget({ tree, leadBase }: Topology, row: number): boolean {
  return row === leadBase || isLiveRow(tree, row);
}

/** The ref of the member that a letter was for; undefined if it was for another actor. */
export function memberRefOf(
  topology: Topology,
  { target, stamp }: Pick<CutDeadLetter, "target" | "stamp">,
): number | undefined {
  if (!isMemberTarget(topology, target)) return undefined;
  return stamp ? Math.abs(stamp) - 1 : NO_MEMBER_REF;
}

/** The row of a member; −1 if it was removed. */
export function rowOfMember({ tree }: Topology, ref: number): number {
  return tree?.members?.rowOfRef(ref) ?? -1;
}

/** The name that a member has, or had. */
export function nameOfMember(topology: Topology, ref: number): string {
  const row = rowOfMember(topology, ref);
  if (row >= 0) return addressOf(topology, row);
  return topology.tree?.members?.formerNameOf(ref) ?? REMOVED_MEMBER;
}
