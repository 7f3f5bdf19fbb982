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

  /** `newNames` are those of `TreeMove`. `removed` are the rows in `from` whose refs this change reserves. */
  constructor(
    from: Topology,
    to: Topology,
    newNames: ReadonlyMap<string, string>,
    removed: readonly number[],
  ) {
    this.#tree = to.tree;
    const earlier = (from.refs?.table.reserved ?? []).flatMap(
      ([group, cluster, role, first, ref, length]) =>
        Array.from({ length }, (_, i) => ({
          group,
          cluster,
          role,
          key: keyAfter(first, i),
          ref: ref + i,
        })),
    );
    const added = removed.map((row) => ({
      ...identityOf(from.tree as PlacedTree, row),
      ref: toUserRef(from, row),
    }));
    const rename = renaming(newNames);
    for (const each of [...earlier, ...added].flatMap(rename)) this.#byName.set(nameOf(each), each);
  }

  /** Ends the reservation for the new agent in a row, and returns its ref; undefined if it has none. */
  take(row: number): number | undefined {
    const name = nameOf(identityOf(this.#tree as PlacedTree, row));
    const ref = this.#byName.get(name)?.ref;
    this.#byName.delete(name);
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
        nameOf(each) ===
          nameOf({ ...last.first, key: keyAfter(storedKey(last.first.key), last.count) });
      if (isNext) last.count++;
      else runs.push({ first: each, count: 1 });
    }
    return runs
      .slice(-MAX_RESERVED)
      .map(({ first, count }) => [
        first.group,
        first.cluster,
        first.role,
        storedKey(first.key),
        first.ref,
        count,
      ]);
  }
}

function nameOf({ group, cluster, role, key }: AgentIdentity): string {
  return `${group}/${cluster}/${role}/${key}`;
}

/** A key as `ReservedRefs` has it. */
function storedKey(key: string): number | string {
  return /^[1-9]\d{0,8}$/.test(key) ? Number(key) - 1 : key;
}

/** The key of the agent that comes `steps` after the first of an entry. Only numbers have successors. */
function keyAfter(first: number | string, steps: number): string {
  return typeof first === "number" ? String(first + steps + 1) : first;
}

/** Returns what gives a reservation the new names of its group and role. It drops one whose name a rename has given to another. */
function renaming(newNames: ReadonlyMap<string, string>) {
  const taken = new Set(newNames.values());
  return (each: Reservation): Reservation[] => {
    const newGroup = newNames.get(each.group);
    const newRole = newNames.get(`${each.group}/${each.role}`)?.split("/")[1];
    const [group, role] = [newGroup ?? each.group, newRole ?? each.role];
    const isTaken =
      (newGroup === undefined && taken.has(group)) ||
      (newRole === undefined && taken.has(`${group}/${role}`));
    return isTaken ? [] : [{ ...each, group, role }];
  };
}
