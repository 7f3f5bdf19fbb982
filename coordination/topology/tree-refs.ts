/**
 * The refs of a tree that has changed. Refs inside stored states cannot be found, so each agent keeps the ref that it
 * had, through a table. A mesh whose tree has never changed has no table, and its refs are its rows.
 *
 *     0 … next − 1   the agents of the tree, and the refs of removed agents, which reach no actor
 *     2³⁰ + row      any other row, such as that of a named agent
 *     2³² …          spawned children, as without a table: see `child-ref.ts`
 *
 * The runtime itself addresses rows. A number is translated where it comes from a user's code, or goes to it.
 */
import { ArgumentError } from "../primitives/check.ts";
import { type PlacedTree, rowsOfTree } from "./tree.ts";

/** The table as it is stored. It does not depend on rows, so `maxActive` does not change it. */
export interface RefTable {
  /** The lowest number that was never a ref. */
  readonly next: number;
  /** The agents' refs in the order of `rowsOfTree`, as pairs of a first ref and a count of consecutive ones. */
  readonly runs: readonly number[];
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
}

interface WithRefs {
  readonly refs?: PlacedRefs | undefined;
}

const OTHER_ROWS = 2 ** 30;
const CHILDREN = 2 ** 32;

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
  if (!(next >= 0 && next <= OTHER_ROWS)) throw invalid();
  const refAt = new Int32Array(agents).fill(-1);
  const rowAt = new Int32Array(next).fill(-1);
  let placed = 0;
  for (let at = 0; at < runs.length; at += 2)
    for (let ref = runs[at]; ref < runs[at] + runs[at + 1]; ref++) {
      if (rowAt[ref] !== -1 || placed === rows.length) throw invalid();
      rowAt[ref] = rows[placed++];
      refAt[rowAt[ref]] = ref;
    }
  if (placed !== rows.length) throw invalid();
  return { table, refAt, rowAt };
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

/** The ref that users get for a row. A child's ref is returned unchanged. */
export function toUserRef({ refs }: WithRefs, row: number): number {
  if (refs === undefined || row >= CHILDREN) return row;
  return row < refs.refAt.length && refs.refAt[row] >= 0 ? refs.refAt[row] : OTHER_ROWS + row;
}

/** The inverse of {@link toUserRef}; −1 for the ref of a removed agent, and for a number that was never a ref. */
export function fromUserRef({ refs }: WithRefs, ref: number): number {
  if (refs === undefined || ref >= CHILDREN) return ref;
  if (ref < OTHER_ROWS) return refs.rowAt[ref] ?? -1;
  const row = ref - OTHER_ROWS;
  // It may have been stored when this row was not yet in the tree.
  return refs.refAt[row] >= 0 ? -1 : row;
}

/** The number that stands for an entry of {@link RefTable.senders} in an origin id, and its inverse. −1 is the outside. */
export function formerSender(indexOrSource: number): number {
  return -2 - indexOrSource;
}
