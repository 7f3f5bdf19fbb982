/** The mesh's side of the names that a page or a console keeps: see `dashboard/tree-names.ts`. */
import {
  agentNameAt,
  isLiveCluster,
  namesOfTree,
  type PlacedTree,
  roleNamesOf,
} from "../../base/coordination/topology/tree.ts";
import { CLUSTER_ITSELF, type KnownTree, type MemberChange } from "../dashboard/tree-names.ts";

/** The names of a tree without any member. They are the same for as long as the mesh runs. */
export function declaredNamesOf(tree: PlacedTree): KnownTree {
  const names = namesOfTree(tree);
  const groups = tree.layout.map(({ name, isLive = false, roles }) => ({
    name,
    isLive,
    liveRoles: roles.flatMap((role) => (role.isLive ? role.name : [])),
  }));
  const keyed = tree.layout.flatMap(({ roles }) => roles.filter(({ keys }) => keys !== undefined));
  return {
    ...names,
    roleNames: roleNamesOf(tree.layout),
    ...(keyed.length > 0 && { keyedRoles: [...new Set(keyed.map(({ name }) => name))] }),
    clusterNames: names.clusterNames.map((name, cluster) =>
      isLiveCluster(tree, cluster) ? "" : name,
    ),
    ...(tree.members && { live: { groups, agentNames: {} } }),
  };
}

/** Remembers which members one reader has been told of, in 4 bytes a place. So a slow reader needs no queue. */
export class MemberFollower {
  readonly #tree: PlacedTree | undefined;
  /** By row: the stamp of the member that the reader knows there, or 0. Allocated at the first read. */
  #told: Int32Array | undefined;

  constructor(tree: PlacedTree | undefined) {
    this.#tree = tree;
  }

  /** The changes since the last call. It stops after the cluster in which they reach `enough`, and the next call has the rest. */
  next(enough: number = Number.POSITIVE_INFINITY): MemberChange[] {
    const tree = this.#tree;
    const members = tree?.members;
    if (tree === undefined || members === undefined) return [];
    const { groupOf, agentsPerCluster, roles, clusterNames } = tree;
    const leadBase = groupOf.length * agentsPerCluster;
    this.#told ??= new Int32Array(leadBase + groupOf.length);
    const told = this.#told;
    const isNews = (row: number): boolean => {
      const before = told[row];
      told[row] = Math.max(0, members.stampOf(row));
      return told[row] !== before;
    };
    const changes: MemberChange[] = [];
    for (let cluster = 0; cluster < groupOf.length && changes.length < enough; cluster++) {
      if (isNews(leadBase + cluster))
        changes.push([cluster, CLUSTER_ITSELF, clusterNames[cluster]]);
      const ofPlaces = roles[groupOf[cluster]] ?? [];
      for (let place = 0; place < ofPlaces.length; place++) {
        const row = cluster * agentsPerCluster + place;
        if (!ofPlaces[place].isLive || !isNews(row)) continue;
        const name = told[row] === 0 ? "" : (agentNameAt(tree, row) as string);
        changes.push([cluster, place, name.slice(name.indexOf("/") + 1)]);
      }
    }
    return changes;
  }
}
