/** Finds each agent of a stored tree in a changed one, by its group, its cluster, its role and its key. */
import { isDeepStrictEqual } from "node:util";
import { addressOf } from "./address.ts";
import { RefReservations } from "./ref-reservations.ts";
import { sizeInWords, type Topology, topologySize } from "./topology.ts";
import {
  type GroupLayout,
  identityOf,
  keysOf,
  type PlacedTree,
  roleNamesOf,
  rowsOfTree,
} from "./tree.ts";
import { type RefTable, runsOfRefs, toUserRef } from "./tree-refs.ts";

/** New names of roles and groups, by their earlier names. It has no cycle. */
export type Renames = Readonly<Record<string, string>>;

/** Where the agents of one topology are in another. */
export interface TreeMove {
  readonly from: Topology;
  readonly to: Topology;
  /** By row of an agent or a cluster lead in `from`: its row in `to`. It lacks those that are gone. */
  readonly rows: ReadonlyMap<number, number>;
  /** The rows in `from` of the agents that are gone. */
  readonly gone: readonly number[];
  /** The renames that apply, each as `meter to gauge`. */
  readonly renamed: readonly string[];
  /** By each stored group and `group/role` that `to` still has: its name there, in the same form. */
  readonly newNames: ReadonlyMap<string, string>;
}

/** Entries of `removed` above which an error names roles and groups instead. */
const MAX_ENTRIES = 10;

/** Whether each agent of a topology has a name: it has a tree, or only named agents. */
export function hasOnlyNames({ tree, startingClusters }: Topology): boolean {
  return tree !== undefined || startingClusters === 0;
}

/** Whether two topologies declare the same agents in the same order, so that one table of refs fits both. */
export function hasSameNames(one: Topology, other: Topology): boolean {
  const [names, otherNames] = [one, other].map(({ tree }) =>
    JSON.stringify(tree?.layout, ["name", "clusters", "roles", "count", "keys"]),
  );
  return hasOnlyNames(one) && hasOnlyNames(other) && names === otherNames;
}

/** Whether data can follow its agents' names from one topology to the other. */
export function canMove(from: Topology, to: Topology): boolean {
  return hasOnlyNames(from) && hasOnlyNames(to) && (from.tree ?? to.tree) !== undefined;
}

/** Whether stored rows or refs would mean something else in `to`. Agents that only fill vacant places change neither. */
export function needsMove(from: Topology, to: Topology, renames: Renames = {}): boolean {
  if (!canMove(from, to)) return false;
  if (sizeInWords(topologySize(from)) !== sizeInWords(topologySize(to))) return true;
  if (hasSameNames(from, to)) return false;
  const { rows, gone, renamed } = planMove(from, to, renames);
  const staysInPlace = gone.length + renamed.length === 0 && [...rows].every(([a, b]) => a === b);
  return from.refs !== undefined || !staysInPlace;
}

/** Matches the agents of two topologies. The first of several is the one that had no number. */
export function planMove(from: Topology, to: Topology, renames: Renames = {}): TreeMove {
  const rows = new Map<number, number>();
  const renamed = new Set<string>();
  const newNames = new Map<string, string>();
  const [stored, current] = [from.tree, to.tree];
  if (stored !== undefined && current !== undefined)
    for (const [group, newGroup] of match(stored.layout, current.layout, renames, renamed)) {
      const [was, is] = [stored.layout[group], current.layout[newGroup]];
      const roles = match(was.roles, is.roles, renames, renamed);
      newNames.set(was.name, is.name);
      for (const [role, newRole] of roles)
        newNames.set(`${was.name}/${was.roles[role].name}`, `${is.name}/${is.roles[newRole].name}`);
      const places = matchPlaces(was, is, roles);
      const clusters = current.clustersOf[newGroup];
      for (const [nth, cluster] of stored.clustersOf[group].slice(0, clusters.length).entries()) {
        rows.set(from.leadBase + cluster, to.leadBase + clusters[nth]);
        for (const [place, newPlace] of places)
          rows.set(
            cluster * from.agentsPerCluster + place,
            clusters[nth] * to.agentsPerCluster + newPlace,
          );
      }
    }
  const gone = rowsOfTree(stored).filter((row) => !rows.has(row));
  return { from, to, rows, gone, renamed: [...renamed], newNames };
}

/** Pairs of a place in the stored group's clusters and the same agent's place in the current ones. */
function matchPlaces(
  stored: GroupLayout,
  current: GroupLayout,
  matchedRoles: readonly (readonly [number, number])[],
): (readonly [number, number])[] {
  const firstPlace = ({ roles }: GroupLayout, role: number): number =>
    roles.slice(0, role).reduce((sum, { count }) => sum + count, 0);
  return matchedRoles.flatMap(([role, newRole]) => {
    const [first, newFirst] = [firstPlace(stored, role), firstPlace(current, newRole)];
    const newPlaces = new Map(
      keysOf(current.roles[newRole]).map((key, nth) => [key, newFirst + nth]),
    );
    return keysOf(stored.roles[role]).flatMap((key, nth) => {
      const newPlace = newPlaces.get(key);
      return newPlace === undefined ? [] : [[first + nth, newPlace] as const];
    });
  });
}

/**
 * Pairs of an index in `stored` and one in `current`. A rename applies only if its new name is in `current`, and no stored
 * entry keeps that name. So it does nothing once it has been carried out. Adds those that apply to `renamed`.
 */
function match(
  stored: readonly { readonly name: string }[],
  current: readonly { readonly name: string }[],
  renames: Renames,
  renamed: Set<string>,
): (readonly [number, number])[] {
  const indices = new Map(current.map(({ name }, index) => [name, index]));
  const storedNames = new Set(stored.map(({ name }) => name));
  const newNameOf = (name: string): string => {
    let next = name;
    // A backup may be several renames old.
    do next = Object.hasOwn(renames, next) ? renames[next] : "";
    while (next !== "" && !indices.has(next) && !storedNames.has(next));
    const isFree = !storedNames.has(next) || newNameOf(next) !== next;
    return indices.has(next) && isFree ? next : name;
  };
  const taken = new Set<string>();
  return stored.flatMap(({ name }, index) => {
    const newName = newNameOf(name);
    const newIndex = indices.get(newName);
    // Of two that are given one name, the second counts as gone.
    if (newIndex === undefined || taken.has(newName)) return [];
    taken.add(newName);
    if (newName !== name) renamed.add(`${name} to ${newName}`);
    return [[index, newIndex] as const];
  });
}

/**
 * The table in which each agent keeps its ref. `withoutData` are the rows of agents that are gone and had stored nothing.
 * Such an agent gets its ref again if its name returns. Other new agents get numbers that were never used.
 */
export function refsAfter(
  { from, to, rows, newNames }: TreeMove,
  senders: readonly string[] = [],
  withoutData: readonly number[] = [],
): RefTable {
  const kept = new Map(Array.from(rows, ([row, newRow]) => [newRow, toUserRef(from, row)]));
  const reservations = new RefReservations(from, to, newNames, withoutData);
  let next = from.refs?.table.next ?? from.spawnBase;
  const refs = rowsOfTree(to.tree).map((row) => kept.get(row) ?? reservations.take(row) ?? next++);
  const reserved = reservations.remaining();
  return { next, runs: runsOfRefs(refs), senders, ...(reserved.length > 0 && { reserved }) };
}

/**
 * Whether `removed` has the role, the group, the cluster or the name of the agent in a stored row. The entry of a role that
 * still exists does not cover a whole cluster, because it may be left from a lower count.
 */
export function isRemoved(
  { from, to, rows }: TreeMove,
  row: number,
  removed: ReadonlySet<string>,
): boolean {
  const { group, cluster, role, key } = identityOf(from.tree as PlacedTree, row);
  const keepsCluster = rows.has(from.leadBase + Math.floor(row / from.agentsPerCluster));
  const keepsRole = to.tree?.layout.some(({ roles }) => roles.some(({ name }) => name === role));
  if (removed.has(role) && (keepsCluster || keepsRole !== true)) return true;
  const spellings = (name: string, suffix: string): string[] =>
    suffix === "1" ? [name, `${name}-1`] : [`${name}-${suffix}`];
  const clusters = spellings(group, String(cluster + 1));
  const agents = clusters.flatMap((each) => spellings(role, key).map((own) => `${each}/${own}`));
  return [group, ...clusters, ...agents].some((name) => removed.has(name));
}

/** The entries of `removed` that cover these agents, which are gone. */
export function removalsOf({ from, to, rows }: TreeMove, agents: readonly number[]): string[] {
  const tree = from.tree as PlacedTree;
  const roles = roleNamesOf(to.tree?.layout ?? []);
  const entries = (isCoarse: boolean): Set<string> =>
    new Set(
      agents.map((row) => {
        const { group, role } = identityOf(tree, row);
        const cluster = Math.floor(row / from.agentsPerCluster);
        if (rows.has(from.leadBase + cluster))
          return isCoarse || !roles.includes(role) ? role : addressOf(from, row);
        const [first] = tree.clustersOf[tree.groupOf[cluster]];
        return isCoarse || !rows.has(from.leadBase + first) ? group : tree.clusterNames[cluster];
      }),
    );
  const exact = entries(false);
  return [...(exact.size > MAX_ENTRIES ? entries(true) : exact)];
}

/** The entry of `renamed` that the owner has probably forgotten: one role or group is gone, and one is new. */
export function likelyRename({ from, to }: TreeMove): Renames | undefined {
  const groupNamesOf = (layout: readonly GroupLayout[]): string[] => layout.map(({ name }) => name);
  for (const namesOf of [roleNamesOf, groupNamesOf]) {
    const [stored, current] = [from, to].map(({ tree }) => namesOf(tree?.layout ?? []));
    const gone = stored.filter((name) => !current.includes(name));
    const added = current.filter((name) => !stored.includes(name));
    if (gone.length === 1 && added.length === 1) return { [gone[0]]: added[0] };
  }
  return undefined;
}

/** Whether two topologies have the same table of refs, or none. */
export function hasSameRefs(one: Topology, other: Topology): boolean {
  return isDeepStrictEqual(one.refs?.table, other.refs?.table);
}
