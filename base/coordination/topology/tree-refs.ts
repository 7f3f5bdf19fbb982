/**
 * The refs of a tree that has changed. Refs inside stored states cannot be found, so each agent keeps the ref that it
 * had, through a table. A mesh whose tree has never changed has no table, and its refs are its rows, apart from its members'.
 *
 *     0 … next − 1   the agents of the tree, and the refs of removed agents, which reach no actor
 *     2²⁹ …          the agents that `mesh.add` has added, in that order; also without a table
 *     2³⁰ + row      any other row, such as that of a named agent
 *     2³² …          spawned children, as without a table: see `child-ref.ts`
 *
 * The runtime itself addresses rows. A number is translated where it comes from a user's code, or goes to it. A member's
 * row may get another owner, so its ref becomes a *handle*, 2³¹ + ref, whose row is looked up at each send.
 */

import { ArgumentError } from "../primitives/check.ts";
import { NO_MEMBER_REF } from "./member-record.ts";
import { isLiveRow, type PlacedTree, rowsOfTree } from "./tree.ts";

/** The table as it is stored. It does not depend on rows, so `maxActive` does not change it. */
export interface RefTable {
  /** The lowest number that was never a ref. */
  readonly next: number;
  /** The agents' refs in the order of `rowsOfTree`, as pairs of a first ref and a count of consecutive ones. */
  readonly runs: readonly number[];
  /** The highest ref that `mesh.add` had given out when the tree changed; absent if none. */
  readonly lastMember?: number;
  /** The addresses that the senders of waiting messages had before a change. They are part of each `originId`. */
  readonly senders: readonly string[];
  /** Refs that wait for their agents' names to return to the tree, the most recently removed last. Absent without any. */
  readonly reserved?: readonly ReservedRefs[];
}

/**
 * The consecutive refs of removed agents of one role in one cluster. `cluster` counts from 0. `first` is the first agent's number,
 * from 0, or else the key of the entry's only agent.
 */
export type ReservedRefs = readonly [
  group: string,
  cluster: number,
  role: string,
  first: number | string,
  ref: number,
  count: number,
];

/** The table in the index space of a topology. Both arrays have −1 where there is no agent of the tree. */
export interface PlacedRefs {
  readonly table: RefTable;
  /** By row. */
  readonly refAt: Int32Array;
  /** By ref. */
  readonly rowAt: Int32Array;
  /** The same for agents that were added as members, before a release declared them. */
  readonly rowOfAdded: ReadonlyMap<number, number>;
}

interface WithRefs {
  readonly refs?: PlacedRefs | undefined;
  readonly tree?: PlacedTree | undefined;
}

const OTHER_ROWS = 2 ** 30;
/** The highest ref of a member. */
export const MAX_MEMBER_REF: number = OTHER_ROWS - 1;
const HANDLES = 2 ** 31;
const CHILDREN = 2 ** 32;

/** Whether the refs that users get differ from rows. */
export function translatesRefs({ refs, tree }: WithRefs): boolean {
  return refs !== undefined || tree?.members !== undefined;
}

/** Whether a number from {@link fromUserRef} stands for a member, or for one that was removed. */
export function isHandle(target: number): boolean {
  return target >= HANDLES && target < CHILDREN;
}

/** The row that gets what is sent to a handle now. */
export function rowOfHandle({ tree }: WithRefs, handle: number): number {
  const members = tree?.members;
  if (members === undefined || !Number.isInteger(handle)) return -1;
  const row = members.rowOfRef((handle - HANDLES) | 0);
  return row >= 0 ? row : members.formerRow;
}

/** The ref of the member that a user's ref or a handle stands for; −1 if the number alone does not show that it is one. */
export function memberRefIn(target: number): number {
  if (isHandle(target)) return target - HANDLES;
  return target >= NO_MEMBER_REF && target < OTHER_ROWS ? target : -1;
}

/** What stands for the present agent of a row, also after the row has got another. */
export function lastingTarget(topology: WithRefs, row: number): number {
  return isLiveRow(topology.tree, row) ? HANDLES + toUserRef(topology, row) : row;
}

/** Places a table in a topology with `agents` slots. Throws ArgumentError if it is not the table of this tree. */
export function placeRefs(
  table: RefTable,
  tree: PlacedTree | undefined,
  agents: number,
): PlacedRefs {
  const { next, runs } = table;
  const rows = rowsOfTree(tree);
  const invalid = (): Error =>
    new ArgumentError("refs", "the table that was stored with this tree", "another one");
  if (!(next >= 0 && next <= NO_MEMBER_REF)) throw invalid();
  const refAt = new Int32Array(agents).fill(-1);
  const rowAt = new Int32Array(next).fill(-1);
  const rowOfAdded = new Map<number, number>();
  let placed = 0;
  for (let at = 0; at < runs.length; at += 2)
    for (let ref = runs[at]; ref < runs[at] + runs[at + 1]; ref++) {
      const isAdded = ref > NO_MEMBER_REF && ref <= MAX_MEMBER_REF;
      const isFree = isAdded ? !rowOfAdded.has(ref) : rowAt[ref] === -1;
      if (!isFree || placed === rows.length) throw invalid();
      const row = rows[placed++];
      if (isAdded) rowOfAdded.set(ref, row);
      else rowAt[ref] = row;
      refAt[row] = ref;
    }
  if (placed !== rows.length) throw invalid();
  return { table, refAt, rowAt, rowOfAdded };
}

/** Encodes refs as {@link RefTable.runs}. */
export function runsOfRefs(refs: readonly number[]): number[] {
  const runs: number[] = [];
  for (const [at, ref] of refs.entries()) {
    if (at > 0 && ref === refs[at - 1] + 1) runs[runs.length - 1]++;
    else runs.push(ref, 1);
  }
  return runs;
}

/** The ref that users get for a row or a handle. A child's ref is returned unchanged. */
export function toUserRef({ refs, tree }: WithRefs, row: number): number {
  if (tree?.members !== undefined) {
    if (isHandle(row)) return row - HANDLES;
    if (isLiveRow(tree, row)) {
      const ref = tree.members.refAt(row);
      return ref < 0 ? NO_MEMBER_REF : ref;
    }
  }
  if (refs === undefined || row >= CHILDREN) return row;
  return row < refs.refAt.length && refs.refAt[row] >= 0 ? refs.refAt[row] : OTHER_ROWS + row;
}

/**
 * The inverse of {@link toUserRef}, with a handle for a member. It is −1 for a number that was never a ref. In a tree without
 * live places, it is also −1 for the ref of a removed agent.
 */
export function fromUserRef({ refs, tree }: WithRefs, ref: number): number {
  const hasMembers = tree?.members !== undefined;
  if (ref >= NO_MEMBER_REF && ref < OTHER_ROWS)
    return refs?.rowOfAdded.get(ref) ?? (hasMembers ? HANDLES + ref : -1);
  if (refs === undefined || ref >= CHILDREN) return ref;
  if (ref < OTHER_ROWS) {
    const row = refs.rowAt[ref];
    // A declared agent keeps its ref when a release makes it a member.
    return row === -1 && hasMembers ? HANDLES + ref : (row ?? -1);
  }
  const row = ref - OTHER_ROWS;
  // It may have been stored when this row was not yet in the tree.
  return refs.refAt[row] >= 0 || isLiveRow(tree, row) ? -1 : row;
}

/** The number that stands for an entry of {@link RefTable.senders} in an origin id, and its inverse. −1 is the outside. */
export function formerSender(indexOrSource: number): number {
  return -2 - indexOrSource;
}
