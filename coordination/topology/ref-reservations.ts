/** Keeps the refs of removed agents for their names, so that changing a tree back makes stored refs valid again. */
import type { Topology } from "./topology.ts";
import { type AgentIdentity, identityOf, type PlacedTree } from "./tree.ts";
import { type ReservedRefs, toUserRef } from "./tree-refs.ts";

/** Maximum entries of `RefTable.reserved`. Beyond it, the oldest are dropped, and their refs stay invalid. */
const MAX_RESERVED = 5_000;

/** A removed agent, under the names that its group and role have now. */
interface Reservation extends AgentIdentity {
  readonly ref: number;
}

/** The reserved refs during one change of the tree. */
export class RefReservations {
  readonly #tree: PlacedTree | undefined;
  readonly #byName = new Map<string, Reservation>();

  /** `rows` are those of `TreeMove`. `removed` are the rows in `from` whose refs this change reserves. */
  constructor(
    from: Topology,
    to: Topology,
    rows: ReadonlyMap<number, number>,
    removed: readonly number[],
  ) {
    this.#tree = to.tree;
    const earlier = (from.refs?.table.reserved ?? []).flatMap(
      ([group, cluster, role, nth, ref, length]) =>
        Array.from({ length }, (_, i) => ({ group, cluster, role, nth: nth + i, ref: ref + i })),
    );
    const added = removed.map((row) => ({
      ...identityOf(from.tree as PlacedTree, row),
      ref: toUserRef(from, row),
    }));
    const rename = renaming(from, to, rows);
    for (const each of [...earlier, ...added].flatMap(rename)) this.#byName.set(keyOf(each), each);
  }

  /** Ends the reservation for the new agent in a row, and returns its ref; undefined if it has none. */
  take(row: number): number | undefined {
    const key = keyOf(identityOf(this.#tree as PlacedTree, row));
    const ref = this.#byName.get(key)?.ref;
    this.#byName.delete(key);
    return ref;
  }

  /** The reservations that were not taken, as they are stored. */
  remaining(): ReservedRefs[] {
    const runs: { readonly first: Reservation; count: number }[] = [];
    for (const each of this.#byName.values()) {
      const last = runs.at(-1);
      const isNext =
        last !== undefined &&
        each.ref === last.first.ref + last.count &&
        keyOf(each) === keyOf({ ...last.first, nth: last.first.nth + last.count });
      if (isNext) last.count++;
      else runs.push({ first: each, count: 1 });
    }
    return runs
      .slice(-MAX_RESERVED)
      .map(({ first, count }) => [
        first.group,
        first.cluster,
        first.role,
        first.nth,
        first.ref,
        count,
      ]);
  }
}

function keyOf({ group, cluster, role, nth }: AgentIdentity): string {
  return `${group}/${cluster}/${role}/${nth}`;
}

/** Returns what gives a reservation the new names of its group and role. It drops one whose name a rename has given to another. */
function renaming(from: Topology, to: Topology, rows: ReadonlyMap<number, number>) {
  // The new name of each group and of each `group/role`, and the names that those have taken.
  const newNames = new Map<string, string>();
  const taken = new Set<string>();
  for (const [row, newRow] of rows) {
    if (row >= from.agents) continue;
    const before = identityOf(from.tree as PlacedTree, row);
    const { group, role } = identityOf(to.tree as PlacedTree, newRow);
    newNames.set(before.group, group).set(`${before.group}/${before.role}`, role);
    taken.add(group).add(`${group}/${role}`);
  }
  return (each: Reservation): Reservation[] => {
    const newGroup = newNames.get(each.group);
    const newRole = newNames.get(`${each.group}/${each.role}`);
    const [group, role] = [newGroup ?? each.group, newRole ?? each.role];
    const isTaken =
      (newGroup === undefined && taken.has(group)) ||
      (newRole === undefined && taken.has(`${group}/${role}`));
    return isTaken ? [] : [{ ...each, group, role }];
  };
}
