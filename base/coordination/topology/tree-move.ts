/** Finds each agent of a stored tree in a changed one, by its group, its cluster, its role and its key. */
import { isDeepStrictEqual } from "node:util";
import { addressOf } from "./address.ts";
import { RefReservations } from "./ref-reservations.ts";
import { sizeInWords, type Topology, topologySize } from "./topology.ts";
import {
  clusterKeyOf,
  type GroupLayout,
  hasAgentAt,
  hasLivePlaces,
  identityOf,
  keysOf,
  type PlacedTree,
  type RoleLayout,
  roleAt,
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
  /** Each `max` that is too small for the stored members, in words. */
  readonly crowded: readonly string[];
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
    JSON.stringify(tree?.layout, ["name", "clusters", "roles", "count", "keys", "isLive"]),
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
  // The declared agents of a live group have records, and one that a release adds needs its own.
  if (hasLivePlaces(from.tree?.layout) || hasLivePlaces(to.tree?.layout)) return true;
  const { rows, gone, renamed } = planMove(from, to, renames);
  const staysInPlace = gone.length + renamed.length === 0 && [...rows].every(([a, b]) => a === b);
  return from.refs !== undefined || !staysInPlace;
}

/**
 * Matches the agents of two topologies, of which `from` knows its members. The first of several is the one that had no number.
 * Where `to` has live places, the agents or clusters take the first ones.
 */
export function planMove(from: Topology, to: Topology, renames: Renames = {}): TreeMove {
  const rows = new Map<number, number>();
  const renamed = new Set<string>();
  const newNames = new Map<string, string>();
  const crowded = new Set<string>();
  const [stored, current] = [from.tree, to.tree];
  if (stored !== undefined && current !== undefined)
    for (const [group, newGroup] of match(stored.layout, current.layout, renames, renamed)) {
      const [was, is] = [stored.layout[group], current.layout[newGroup]];
      const roles = match(was.roles, is.roles, renames, renamed);
      newNames.set(was.name, is.name);
      const clusters = clustersByKey(stored, group);
      const ofGroup = {
        name: is.name,
        count: is.clusters,
        ...(is.isLive && { isLive: true as const }),
      };
      const matched = matchKeys(clusters, ofGroup).map(([cluster, nth]) => [
        cluster,
        current.clustersOf[newGroup][nth],
      ]);
      if (is.isLive && matched.length < clusters.length)
        crowded.add(
          `tree.${is.name}.max is ${is.clusters}, but ${clusters.length} members are stored`,
        );
      for (const [cluster, newCluster] of matched)
        rows.set(from.leadBase + cluster, to.leadBase + newCluster);
      for (const [role, newRole] of roles) {
        const target = is.roles[newRole];
        newNames.set(`${was.name}/${was.roles[role].name}`, `${is.name}/${target.name}`);
        const [place, newPlace] = [firstPlaceOf(was, role), firstPlaceOf(is, newRole)];
        for (const [cluster, newCluster] of matched) {
          const first = cluster * from.agentsPerCluster + place;
          const agents = agentsByKey(stored, was.roles[role], first);
          if (target.isLive && agents.length > target.count)
            crowded.add(
              `tree.${is.name}.agents.${target.name}.max is ${target.count}, but ${stored.clusterNames[cluster]} has ${agents.length}`,
            );
          for (const [row, nth] of matchKeys(agents, target))
            rows.set(row, newCluster * to.agentsPerCluster + newPlace + nth);
        }
      }
    }
  const gone = agentsOfTree(stored).filter((row) => !rows.has(row));
  return { from, to, rows, gone, renamed: [...renamed], newNames, crowded: [...crowded] };
}

/** A key, and the row of its agent or the index of its cluster. */
type Keyed = readonly [key: string, index: number];

function clustersByKey(tree: PlacedTree, group: number): Keyed[] {
  return tree.clustersOf[group].flatMap((cluster, nth): Keyed[] => {
    if (!tree.layout[group].isLive) return [[String(nth + 1), cluster]];
    return tree.clusterNames[cluster] === "" ? [] : [[clusterKeyOf(tree, cluster), cluster]];
  });
}

/** The agents of a role in one cluster, whose rows begin at `first`. */
function agentsByKey(tree: PlacedTree, role: RoleLayout, first: number): Keyed[] {
  return keysOf(role).flatMap((key, nth): Keyed[] => {
    const row = first + nth;
    if (!role.isLive) return [[key, row]];
    return hasAgentAt(tree, row) ? [[identityOf(tree, row).key, row]] : [];
  });
}

/** Pairs of a stored index and its position among the places of `target`. It lacks those that have no place there. */
function matchKeys(stored: readonly Keyed[], target: RoleLayout): (readonly [number, number])[] {
  if (target.isLive) return stored.slice(0, target.count).map(([, index], nth) => [index, nth]);
  const positions = new Map(keysOf(target).map((key, nth) => [key, nth]));
  return stored.flatMap(([key, index]) => {
    const nth = positions.get(key);
    return nth === undefined ? [] : [[index, nth] as const];
  });
}

function firstPlaceOf({ roles }: GroupLayout, role: number): number {
  return roles.slice(0, role).reduce((sum, { count }) => sum + count, 0);
}

/** The rows of all agents and members, in the order of the tree's declaration. */
function agentsOfTree(tree: PlacedTree | undefined): number[] {
  if (tree === undefined) return [];
  return tree.clustersOf.flatMap((clusters, group) =>
    clusters.flatMap((cluster) =>
      tree.roles[group]
        .map((_, place) => cluster * tree.agentsPerCluster + place)
        .filter((row) => hasAgentAt(tree, row)),
    ),
  );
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
  const { group, role, key } = identityOf(from.tree as PlacedTree, row);
  const clusterKey = clusterKeyOf(from.tree as PlacedTree, Math.floor(row / from.agentsPerCluster));
  const keepsCluster = rows.has(from.leadBase + Math.floor(row / from.agentsPerCluster));
  const keepsRole = to.tree?.layout.some(({ roles }) => roles.some(({ name }) => name === role));
  if (removed.has(role) && (keepsCluster || keepsRole !== true)) return true;
  const spellings = (name: string, suffix: string): string[] =>
    suffix === "1" ? [name, `${name}-1`] : [`${name}-${suffix}`];
  const clusters = spellings(group, clusterKey);
  const agents = clusters.flatMap((each) => spellings(role, key).map((own) => `${each}/${own}`));
  const short = roleAt(from.tree, row)?.isLive ? [`${role}-${key}`] : [];
  return [group, ...clusters, ...agents, ...short].some((name) => removed.has(name));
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
        const clusters = tree.clustersOf[tree.groupOf[cluster]];
        const keepsGroup = clusters.some((each) => rows.has(from.leadBase + each));
        return isCoarse || !keepsGroup ? group : tree.clusterNames[cluster];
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
