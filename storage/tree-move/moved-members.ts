/** The members of a mesh snapshot in a changed tree. */
import type { Cut, CutDeadLetter, CutMessage } from "../../base/api/mesh/cut.ts";
import {
  decodeMember,
  encodeMember,
  type Member,
  type MemberRecords,
} from "../../base/coordination/topology/member-record.ts";
import { bindMembers, lastMemberRefOf } from "../../base/coordination/topology/stored-members.ts";
import {
  clusterKeyOf,
  declaredRowsOf,
  identityOf,
  isLiveCluster,
  isLiveRow,
  type PlacedTree,
  roleAt,
} from "../../base/coordination/topology/tree.ts";
import type { TreeMove } from "../../base/coordination/topology/tree-move.ts";
import { toUserRef } from "../../base/coordination/topology/tree-refs.ts";
import { PayloadCodec } from "../../mailbox/values/payload.ts";

const NO_ARGS = new Uint8Array(0);

/**
 * The records of all that is in a live place after a move. An agent keeps its ref, and a cluster gets any declared agents that are
 * new. It binds them in the empty table of `move.to`. `dropped` says in words which arguments have no member any more.
 */
export function moveMembers(
  cut: Cut,
  { from, to, rows }: TreeMove,
): { readonly members: MemberRecords; readonly dropped: readonly string[] } {
  const stored = new Map(
    cut.members?.records.map(({ agent, bytes }) => [agent, decodeMember(bytes)]),
  );
  const [was, is] = [from.tree as PlacedTree, to.tree as PlacedTree];
  const moved = new Map<number, Member>();
  let lastRef = lastMemberRefOf(from, cut.members);
  const anew = (ref: number): Member => ({ ref, key: "", args: NO_ARGS, bornAfter: 0 });
  for (const [row, newRow] of rows)
    if (isLiveRow(is, newRow)) {
      const member = stored.get(row) ?? anew(toUserRef(from, row));
      const isDeclared = roleAt(is, newRow)?.isLive !== true;
      const key = isDeclared ? "" : identityOf(was, row).key;
      moved.set(newRow, { ...member, key, args: isDeclared ? NO_ARGS : member.args });
    }
  for (const [lead, newLead] of rows) {
    if (!isLiveCluster(is, newLead - to.leadBase)) continue;
    const key = clusterKeyOf(was, lead - from.leadBase);
    moved.set(newLead, { ...(stored.get(lead) ?? anew(++lastRef)), key });
    for (const row of declaredRowsOf(is, newLead - to.leadBase))
      if (!moved.has(row)) moved.set(row, anew(++lastRef));
  }
  const records = Array.from(moved, ([agent, member]) => ({ agent, bytes: encodeMember(member) }));
  const members = { lastRef, records: records.sort((a, b) => a.agent - b.agent) };
  bindMembers(to, members);
  const lost = [...stored].filter(
    ([row, { args }]) =>
      args.length > 0 && rows.has(row) && !moved.get(rows.get(row) as number)?.args.length,
  );
  const dropped =
    lost.length === 0 ? [] : [`arguments of members that are now declared: ${lost.length}`];
  return { members, dropped };
}

/** Returns what gives a message that has its new target the stamp of that target's member, if there is one. */
export function stamping({ to }: TreeMove) {
  const codec = PayloadCodec.ofShapes([]);
  return <Message extends CutMessage | CutDeadLetter>(message: Message): Message => {
    const { stamp: _, ...bare } = message;
    const { target, payload } = message;
    if (target === to.leadBase) return message;
    if (!isLiveRow(to.tree, target)) return bare as Message;
    const stamp = toUserRef(to, target) + 1;
    if (payload === undefined || "bytes" in payload) return { ...message, stamp };
    // A frame has one field for a number or a stamp.
    const length = codec.encodeKeyed(payload.number);
    return { ...message, stamp, payload: { bytes: codec.bytes.slice(0, length) } };
  };
}
