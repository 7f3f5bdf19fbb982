/**
 * A tree with names, placed in a topology. Each group has clusters of the same agents, and each agent has a role:
 *
 *     line: 3 clusters of { gateway: 1, pump: 2 }      sector-1            sector-2     sector-3
 *     office: 1 cluster of { reader: 1 }               line-1    office    line-2  –    line-3  –
 *
 * A group or role with `max` is *live*: its places are vacant until `mesh.add` fills them. See `member-table.ts`.
 *
 * All sectors have as many clusters as the fullest, and all clusters as many places as the largest. The rest is vacant.
 * The placement depends on nothing but the layout, and must not change between versions: stored data fits only one.
 */

import type { ImpedanceClass } from "./impedance-class.ts";
import { MemberTable } from "./member-table.ts";
import { DEFAULT_SHAPE, type Shape } from "./shape.ts";

/** The agents of one role in each cluster of a group. */
export interface RoleLayout {
  readonly name: string;
  readonly count: number;
  /** One for each agent, in the order of their places. Absent if the agents are numbered. */
  readonly keys?: readonly string[];
  /** Its `count` places are for members. */
  readonly isLive?: true;
  /** Absent if none was declared. */
  readonly class?: ImpedanceClass;
}

/** A group's clusters, and their roles in the order of declaration. */
export interface GroupLayout {
  readonly name: string;
  readonly clusters: number;
  /** Its clusters are places for members. */
  readonly isLive?: true;
  readonly roles: readonly RoleLayout[];
}

/** What decides the places and names of a tree's agents. It is stored with their states. */
export type TreeLayout = readonly GroupLayout[];

/** The names of a tree's places, as plain data for consoles. */
export interface TreeNames {
  /** By mesh-wide cluster index: its name, such as `line-7`; empty for a vacant cluster. */
  readonly clusterNames: readonly string[];
  /** By the same index: its group's index in the layout, or −1. */
  readonly groupOf: readonly number[];
  /** By group, and by place in a cluster: the last part of the agent's name, such as `pump-2`; empty in a live role. */
  readonly agentNames: readonly (readonly string[])[];
  /** The names of its groups and roles. */
  readonly parts: readonly string[];
}

/** What does not change about a tree's places while it runs. */
export interface TreePlaces extends Omit<TreeNames, "clusterNames"> {
  readonly layout: TreeLayout;
  readonly agentsPerCluster: number;
  /** By group: the indices of its clusters, ascending. */
  readonly clustersOf: readonly (readonly number[])[];
  /** By group, and by place in a cluster: the agent's role. */
  readonly roles: readonly (readonly RoleLayout[])[];
}

/** A tree in the index space of its topology. */
export interface PlacedTree extends TreePlaces, TreeNames {
  /** The index of each cluster, by name. */
  readonly clusterNamed: ReadonlyMap<string, number>;
  /** The rows of the agents outside live places whose names were looked up. */
  readonly foundRows: Map<string, number>;
  /** Only if a group or a role is live. */
  readonly members?: MemberTable | undefined;
}

/** Steps of this share of a range leave no large gap in it, however many there are. */
const GOLDEN_SHARE = 0.618_033_988_749_895;

/** The smallest shape that holds a layout. */
export function shapeOfTree(layout: TreeLayout): Shape {
  const { loads } = spread(layout);
  return {
    sectors: loads.length,
    clustersPerSector: Math.max(...loads),
    agentsPerCluster: Math.max(...layout.map(clusterSizeOf)),
  };
}

/** The number of agents in each cluster of a group. */
export function clusterSizeOf({ roles }: GroupLayout): number {
  return roles.reduce((sum, { count }) => sum + count, 0);
}

/** Places a layout in a topology of its shape, whose sectors may have further clusters for named agents. */
export function placeTree(layout: TreeLayout, shape: Shape): PlacedTree {
  const { sectors, clustersPerSector, agentsPerCluster } = shape;
  const clusterNames = new Array<string>(sectors * clustersPerSector).fill("");
  const groupOf = new Array<number>(clusterNames.length).fill(-1);
  const clusterNamed = new Map<string, number>();
  const used = new Array<number>(sectors).fill(0);
  const clustersOf = spread(layout).sectorsOf.map((ofGroup, group) =>
    ofGroup.map((sector, nth) => {
      const cluster = sector * clustersPerSector + used[sector]++;
      groupOf[cluster] = group;
      if (layout[group].isLive) return cluster;
      clusterNames[cluster] = numbered(layout[group].name, nth, ofGroup.length);
      clusterNamed.set(clusterNames[cluster], cluster);
      return cluster;
    }),
  );
  const byPlace = <T>(of: (role: RoleLayout, nth: number) => T): T[][] =>
    layout.map(({ roles }) =>
      roles.flatMap((role) => Array.from({ length: role.count }, (_, nth) => of(role, nth))),
    );
  const agentNames = byPlace(({ name, count, keys, isLive }, nth) => {
    if (isLive) return "";
    return keys === undefined ? numbered(name, nth, count) : `${name}-${keys[nth]}`;
  });
  const roles = byPlace((role) => role);
  const parts = [...new Set([...layout.map(({ name }) => name), ...roleNamesOf(layout)])];
  const places = { layout, parts, agentsPerCluster, groupOf, agentNames, clustersOf, roles };
  const foundRows = new Map<string, number>();
  if (!hasLivePlaces(layout)) return { ...places, foundRows, clusterNames, clusterNamed };
  const members = new MemberTable(places, clusterNames, clusterNamed);
  return {
    ...places,
    foundRows,
    members,
    get clusterNames() {
      members.sync();
      return clusterNames;
    },
    get clusterNamed() {
      members.sync();
      return clusterNamed;
    },
  };
}

/** Whether a group or a role has `max`. */
export function hasLivePlaces(layout: TreeLayout = []): boolean {
  return layout.some(({ isLive, roles }) => isLive || roles.some((role) => role.isLive));
}

/** Whether a cluster is a place for a member. */
export function isLiveCluster(tree: PlacedTree | undefined, cluster: number): boolean {
  return tree?.layout[tree.groupOf[cluster]]?.isLive === true;
}

/** Whether an agent's row is a place for a member: one of a live role, or any in a live group. */
export function isLiveRow(tree: PlacedTree | undefined, row: number): boolean {
  const role = tree?.members && roleAt(tree, row);
  if (tree === undefined || role === undefined) return false;
  return role.isLive ?? isLiveCluster(tree, Math.floor(row / tree.agentsPerCluster));
}

/** Whether the tree has an agent in a row now. */
export function hasAgentAt(tree: PlacedTree, row: number): boolean {
  if (isLiveRow(tree, row)) return (tree.members as MemberTable).stampOf(row) > 0;
  return roleAt(tree, row) !== undefined;
}

/** The part of a tree that a console needs. */
export function namesOfTree({ clusterNames, groupOf, agentNames, parts }: PlacedTree): TreeNames {
  return { clusterNames, groupOf, agentNames, parts };
}

function numbered(name: string, nth: number, count: number): string {
  return count === 1 ? name : `${name}-${nth + 1}`;
}

/**
 * By group: the sector of each cluster, and by sector: its number of clusters. Workers get contiguous runs of sectors, so
 * clusters at even distances reach all of them.
 */
function spread(layout: TreeLayout): { sectorsOf: number[][]; loads: number[] } {
  const singles = layout.filter(({ clusters }) => clusters === 1).length;
  const wanted = Math.max(singles, ...layout.map(({ clusters }) => clusters));
  const sectors = Math.min(wanted, DEFAULT_SHAPE.sectors);
  const loads = new Array<number>(sectors).fill(0);
  const sectorsOf = layout.map(({ clusters }, group) => {
    // Rounding up gives the first sector of each worker, if there are as many workers as clusters.
    const round = clusters <= sectors ? Math.ceil : Math.floor;
    const even = Array.from({ length: clusters }, (_, nth) => round((nth * sectors) / clusters));
    const shift = emptiestShift(even, loads, group);
    for (const sector of even) loads[sector + shift]++;
    return even.map((sector) => sector + shift);
  });
  return { sectorsOf, loads };
}

/** How far to move evenly spaced sectors, within their spacing, to find the fewest clusters there. */
function emptiestShift(even: readonly number[], loads: readonly number[], group: number): number {
  const spacing = Math.max(1, Math.floor(loads.length / even.length));
  // Among equals, successive groups go far apart, and so to different workers.
  const first = Math.floor(((group * GOLDEN_SHARE) % 1) * spacing);
  const loadAt = (shift: number): number =>
    even.reduce((sum, sector) => sum + loads[sector + shift], 0);
  let best = first;
  for (let step = 1; step < spacing; step++) {
    const shift = (first + step) % spacing;
    if (loadAt(shift) < loadAt(best)) best = shift;
  }
  return best;
}

/** The role of the agent in a row; undefined for a row outside the tree. */
export function roleAt(tree: PlacedTree | undefined, row: number): RoleLayout | undefined {
  if (tree === undefined) return undefined;
  const group = tree.groupOf[Math.floor(row / tree.agentsPerCluster)] ?? -1;
  return group < 0 ? undefined : tree.roles[group][row % tree.agentsPerCluster];
}

/** The name of the agent in a row, such as `line-7/pump-2`; undefined for a row outside the tree. A vacant place may have its last member's. */
export function agentNameAt(tree: PlacedTree | undefined, row: number): string | undefined {
  if (tree === undefined || roleAt(tree, row) === undefined) return undefined;
  if (isLiveRow(tree, row)) return tree.members?.nameAt(row);
  const cluster = Math.floor(row / tree.agentsPerCluster);
  const own = tree.agentNames[tree.groupOf[cluster]][row % tree.agentsPerCluster];
  return `${tree.clusterNames[cluster]}/${own}`;
}

/** The row of the agent with this name; −1 if there is none. */
export function rowOfAgentName(tree: PlacedTree, name: string): number {
  const slash = name.indexOf("/");
  const cluster = slash < 0 ? undefined : tree.clusterNamed.get(name.slice(0, slash));
  if (cluster === undefined) return -1;
  const own = name.slice(slash + 1);
  const member = tree.members?.rowIn(cluster, own) ?? -1;
  if (member >= 0 || own === "") return member;
  const place = tree.agentNames[tree.groupOf[cluster]].indexOf(own);
  if (place < 0) return -1;
  const row = cluster * tree.agentsPerCluster + place;
  // Not under the caller's text, which may be a slice that keeps a long one in memory.
  if (!isLiveCluster(tree, cluster)) tree.foundRows.set(agentNameAt(tree, row) as string, row);
  return row;
}

/** The rows of all agents outside live places, in the order of their declaration: by group, cluster and place. */
export function rowsOfTree(tree: PlacedTree | undefined): number[] {
  if (tree === undefined) return [];
  return tree.clustersOf.flatMap((clusters, group) =>
    tree.layout[group].isLive ? [] : clusters.flatMap((cluster) => declaredRowsOf(tree, cluster)),
  );
}

/** The rows of a role in one cluster, ascending. */
export function rowsOfRoleIn(tree: PlacedTree, cluster: number, role: string): number[] {
  const roles = tree.roles[tree.groupOf[cluster]] ?? [];
  const first = cluster * tree.agentsPerCluster;
  return roles.flatMap(({ name }, place) => (name === role ? [first + place] : []));
}

/** The rows of a cluster that are in no live role, ascending. */
export function declaredRowsOf(tree: PlacedTree, cluster: number): number[] {
  const first = cluster * tree.agentsPerCluster;
  return tree.roles[tree.groupOf[cluster]].flatMap(({ isLive }, place) =>
    isLive ? [] : [first + place],
  );
}

/** The rows of `cluster/role` or `group/role`, ascending; undefined if there are none. */
function rowsOfRoleWithin(tree: PlacedTree, name: string): number[] | undefined {
  const [place, role, ...more] = name.split("/");
  const cluster = tree.clusterNamed.get(place);
  const group = tree.layout.findIndex((each) => each.name === place);
  const clusters = cluster === undefined ? (tree.clustersOf[group] ?? []) : [cluster];
  const rows = clusters.flatMap((each) => rowsOfRoleIn(tree, each, role));
  return rows.length === 0 || more.length > 0 ? undefined : rows;
}

/** The rows of a role, a group, or a role within a cluster or group, ascending; undefined for any other name. */
export function rowsOfPart(tree: PlacedTree | undefined, name: string): number[] | undefined {
  if (tree === undefined || typeof name !== "string") return undefined;
  if (!tree.parts.includes(name)) return rowsOfRoleWithin(tree, name);
  const rows: number[] = [];
  for (const [group, { name: groupName }] of tree.layout.entries()) {
    const places = tree.roles[group].flatMap((role, place) =>
      groupName === name || role.name === name ? [place] : [],
    );
    for (const cluster of places.length === 0 ? [] : tree.clustersOf[group])
      for (const place of places) rows.push(cluster * tree.agentsPerCluster + place);
  }
  return rows.sort((a, b) => a - b);
}

/** The distinct names of a layout's roles. */
export function roleNamesOf(layout: TreeLayout): string[] {
  return [...new Set(layout.flatMap(({ roles }) => roles.map(({ name }) => name)))];
}

/** The keys of a role's agents in one cluster. A numbered agent's key is its number, so `lamp-2` is one agent in both forms. */
export function keysOf({ count, keys }: RoleLayout): readonly string[] {
  return keys ?? Array.from({ length: count }, (_, nth) => String(nth + 1));
}

/** The parts of an agent's name. `cluster` counts from 0, and `key` is as in {@link keysOf}, or a member's. */
export interface AgentIdentity {
  readonly group: string;
  readonly cluster: number;
  readonly role: string;
  readonly key: string;
}

/** The identity of the agent in a row of the tree. */
export function identityOf(tree: PlacedTree, row: number): AgentIdentity {
  const [cluster, place] = [Math.floor(row / tree.agentsPerCluster), row % tree.agentsPerCluster];
  const group = tree.groupOf[cluster];
  const role = tree.roles[group][place];
  const nth = place - tree.roles[group].indexOf(role);
  return {
    group: tree.layout[group].name,
    cluster: tree.clustersOf[group].indexOf(cluster),
    role: role.name,
    key: (role.isLive ? tree.members?.keyAt(row) : role.keys?.[nth]) ?? String(nth + 1),
  };
}

/** The key of a cluster: that of its member, or else its number. */
export function clusterKeyOf(tree: PlacedTree, cluster: number): string {
  if (!isLiveCluster(tree, cluster))
    return String(1 + tree.clustersOf[tree.groupOf[cluster]].indexOf(cluster));
  return (tree.members as MemberTable).keyAt(tree.groupOf.length * tree.agentsPerCluster + cluster);
}
