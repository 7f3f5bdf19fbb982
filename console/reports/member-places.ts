/** How full the groups and roles with `max` are. */
import type { Topology } from "../../base/coordination/topology/topology.ts";
import {
  hasAgentAt,
  hasLivePlaces,
  type PlacedTree,
  roleAt,
  rowsOfPart,
} from "../../base/coordination/topology/tree.ts";
import { formatNumber } from "../terminal/format.ts";

const MAX_LISTED_GROUPS = 4;

/** The places of a group or role with `max`. Those of a role are counted in the clusters that exist. */
export interface MemberPlaces {
  /** The name of the group or role. */
  readonly part: string;
  readonly members: number;
  readonly free: number;
  readonly max: number;
}

/** The places at and below a group, a cluster or a role; none for any other name. */
export function placesOf(topology: Topology, name: string): MemberPlaces[] {
  const { tree } = topology;
  if (tree?.members === undefined) return [];
  const { clusterNames, layout, clustersOf, agentsPerCluster } = tree;
  const counts = new Map<string, { members: number; max: number }>();
  const count = (part: string, isTaken: boolean): void => {
    const { members = 0, max = 0 } = counts.get(part) ?? {};
    counts.set(part, { members: members + Number(isTaken), max: max + 1 });
  };
  const group = layout.findIndex((each) => each.name === name && each.isLive);
  for (const cluster of clustersOf[group] ?? []) count(name, clusterNames[cluster] !== "");
  // A group may share its name with its only role.
  const ofGroup = [...counts];
  counts.clear();
  for (const row of rowsOfPart(tree, name) ?? rowsOfCluster(tree, name)) {
    const role = roleAt(tree, row);
    if (role?.isLive && clusterNames[Math.floor(row / agentsPerCluster)] !== "")
      count(role.name, hasAgentAt(tree, row));
  }
  return [...ofGroup, ...counts].map(([part, { members, max }]) => ({
    part,
    members,
    free: max - members,
    max,
  }));
}

/** The rows of all places in the cluster with this name; none if there is no such cluster. */
export function rowsOfCluster(tree: PlacedTree, name: string): number[] {
  const cluster = tree.clusterNamed.get(name);
  if (cluster === undefined) return [];
  return tree.roles[tree.groupOf[cluster]].map(
    (_, place) => cluster * tree.agentsPerCluster + place,
  );
}

/** `sensor: 37 of 250`. */
export function placesInWords({ part, members, max }: MemberPlaces): string {
  return `${part}: ${formatNumber(members)} of ${formatNumber(max)}`;
}

/** The line of `start` on the members of the first few groups; undefined for a tree without `max`. */
export function membersLine(topology: Topology): string | undefined {
  const groups = topology.tree?.layout.filter((group) => hasLivePlaces([group])) ?? [];
  if (groups.length === 0) return undefined;
  const listed = groups.slice(0, MAX_LISTED_GROUPS).flatMap(({ name }) => placesOf(topology, name));
  const more = groups.length > MAX_LISTED_GROUPS ? ", …" : "";
  return `members (${listed.map(placesInWords).join(", ")}${more}); add and remove change them`;
}
