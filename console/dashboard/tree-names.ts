/** A tree's names as a page or a console has them. The declared ones come once, and those of members as changes. */
import type { TreeNames } from "../../base/coordination/topology/tree.ts";

/** The names that a page or a console knows. {@link applyMemberChanges} changes them in place. */
export interface KnownTree extends TreeNames {
  /** Absent if no group or role has `max`. */
  readonly live?: KnownMembers;
  /** Those of its `parts` that are roles. */
  readonly roleNames?: readonly string[];
  /** The roles that are declared with keys; absent if there are none. */
  readonly keyedRoles?: readonly string[];
}

/** The parts that have `max`, and their members. */
export interface KnownMembers {
  /** By group: its name, whether it has `max`, and its roles that have. */
  readonly groups: readonly {
    readonly name: string;
    readonly isLive: boolean;
    readonly liveRoles: readonly string[];
  }[];
  /** By cluster that has had a member: the group's `agentNames`, with the members in their places. */
  readonly agentNames: Record<number, string[]>;
}

/** The last part of a place's new name, which is empty if the place is vacant. */
export type MemberChange = readonly [cluster: number, place: number, name: string];

/** The `place` of a change to a cluster's own name. */
export const CLUSTER_ITSELF = -1;

/** Writes changes into the names. */
export function applyMemberChanges(tree: KnownTree, changes: readonly MemberChange[]): void {
  const { agentNames } = tree.live as KnownMembers;
  for (const [cluster, place, name] of changes) {
    if (place === CLUSTER_ITSELF) (tree.clusterNames as string[])[cluster] = name;
    else {
      agentNames[cluster] ??= [...tree.agentNames[tree.groupOf[cluster]]];
      agentNames[cluster][place] = name;
    }
  }
}

/** Forgets all members, because a new connection sends them from the start. */
export function forgetMembers({ live, groupOf, clusterNames }: KnownTree): void {
  if (live === undefined) return;
  for (const [cluster, group] of groupOf.entries()) {
    if (live.groups[group]?.isLive) (clusterNames as string[])[cluster] = "";
    delete live.agentNames[cluster];
  }
}

/** By place in a cluster: the last part of its agent's name, or "" if it is vacant. A vacant cluster has no places. */
export function agentNamesIn(tree: KnownTree, cluster: number): readonly string[] {
  if (!tree.clusterNames[cluster]) return [];
  return tree.live?.agentNames[cluster] ?? tree.agentNames[tree.groupOf[cluster]];
}

/** The full names of the agents in the cluster with this name; none if there is no such cluster. */
export function agentsOfCluster(tree: KnownTree, name: string): string[] {
  return agentNamesIn(tree, tree.clusterNames.indexOf(name)).flatMap((own) =>
    own === "" ? [] : `${name}/${own}`,
  );
}

/** The names of the groups and roles that have `max`. */
export function livePartsOf({ live }: KnownTree): { groups: string[]; roles: string[] } {
  const { groups = [] } = live ?? {};
  return {
    groups: groups.flatMap(({ name, isLive }) => (isLive ? name : [])),
    roles: [...new Set(groups.flatMap(({ liveRoles }) => liveRoles))],
  };
}

/** The members whose short name, such as `sensor-SN7` or `site-oslo`, passes a test. */
export function findMembers(
  tree: KnownTree,
  isWanted: (shortName: string) => boolean,
): { shortName: string; name: string }[] {
  const { live, clusterNames, groupOf, agentNames } = tree;
  const found: { shortName: string; name: string }[] = [];
  for (const [cluster, head] of clusterNames.entries()) {
    if (head === "" || live === undefined) continue;
    const group = groupOf[cluster];
    if (live.groups[group].isLive && isWanted(head)) found.push({ shortName: head, name: head });
    const names = agentNamesIn(tree, cluster);
    for (let place = 0; place < names.length; place++)
      if (names[place] !== agentNames[group][place] && isWanted(names[place]))
        found.push({ shortName: names[place], name: `${head}/${names[place]}` });
  }
  return found;
}
