/**
 * Pure functions that choose the slots to fill when a mesh grows and the agents to remove when it shrinks.
 *
 *     add:     free slots in used clusters, least loaded sectors first ──▶ new clusters in the smallest sectors
 *     remove:  the newest agents ──▶ whole clusters, each sector's last first
 */
import { getOrCreate } from "../primitives/bounded-map.ts";
import { firstAfter } from "../primitives/quantile.ts";
import type { IndexRange } from "./placement.ts";
import { agentsOfCluster, isNamedRow, type Topology } from "./topology.ts";

/** What the plans read. */
export interface PlacesView {
  readonly topology: Topology;
  isVacant(agent: number): boolean;
  /** Whether an operation still addresses this slot, which therefore gets no new agent. */
  isAddressed?(agent: number): boolean;
  /** Any measure of a sector's load, used only for comparison; higher means more loaded. */
  loadOf(sector: number): number;
}

/** Agents of one cluster, in ascending order. */
export interface ClusterPlaces {
  /** Mesh-wide index. */
  readonly cluster: number;
  readonly agents: readonly number[];
  /** True if the cluster is empty before growing, or after shrinking. */
  readonly whole: boolean;
}

interface SectorRoom {
  readonly sector: number;
  readonly load: number;
  agents: number;
  /** Empty clusters, the last first. */
  readonly empty: number[];
}

/**
 * Chooses slots for `count` agents, or fewer if there is not enough capacity. Free slots of used clusters are filled
 * first, in order. A new cluster is opened in the sector with the fewest agents, with ties going to the lowest load.
 * `only` restricts the plan to a range of agents.
 */
export function planGrowth(
  view: PlacesView,
  count: number,
  only: IndexRange,
): readonly ClusterPlaces[] {
  const { sectors, inUse } = survey(view, only);
  const plan: ClusterPlaces[] = [];
  let left = count;
  const take = (
    room: SectorRoom,
    cluster: number,
    places: readonly number[],
    whole: boolean,
  ): void => {
    const agents = places.slice(0, left);
    left -= agents.length;
    room.agents += agents.length;
    plan.push({ cluster, agents, whole });
  };
  inUse.sort((a, b) => a.room.load - b.room.load || a.cluster - b.cluster);
  for (const { cluster, vacant, room } of inUse) {
    if (left === 0) return plan;
    take(room, cluster, vacant, false);
  }
  const rooms = sectors.filter(({ empty }) => empty.length > 0);
  rooms.sort(lessLoaded);
  while (left > 0 && rooms.length > 0) {
    const room = rooms.shift() as SectorRoom;
    const cluster = room.empty.pop() as number;
    take(room, cluster, vacantOf(view, cluster, only), true);
    const place = firstAfter(rooms, (other) => lessLoaded(other, room) >= 0);
    if (room.empty.length > 0) rooms.splice(place, 0, room);
  }
  return plan;
}

/** Chooses `count` agents to remove, or fewer if there are not enough. `latest` lists added agents, newest first. */
export function planShrink(
  view: PlacesView,
  count: number,
  only: IndexRange,
  latest: Iterable<number>,
): readonly ClusterPlaces[] {
  const { topology } = view;
  const chosen = new Set<number>();
  const choose = (agent: number): void => {
    if (chosen.size < count && agent >= only.from && agent < only.to && !view.isVacant(agent))
      chosen.add(agent);
  };
  for (const agent of latest) choose(agent);
  const { sectors, clustersPerSector, agentsPerCluster } = topology;
  for (let nth = clustersPerSector - 1; nth >= 0 && chosen.size < count; nth--) {
    for (let sector = sectors - 1; sector >= 0 && chosen.size < count; sector--) {
      const from = (sector * clustersPerSector + nth) * agentsPerCluster;
      for (let agent = from + agentsPerCluster - 1; agent >= from; agent--) choose(agent);
    }
  }
  return groupByCluster(topology, chosen).map(({ cluster, agents }) => {
    const whole = occupiedIn(view, cluster) === agents.length;
    return { cluster, agents: agents.toSorted((a, b) => a - b), whole };
  });
}

/** Groups agents by cluster, keeping their order. No cluster is marked as `whole`. */
export function groupByCluster(topology: Topology, agents: Iterable<number>): ClusterPlaces[] {
  const groups = new Map<number, number[]>();
  for (const agent of agents)
    getOrCreate(groups, Math.floor(agent / topology.agentsPerCluster), () => []).push(agent);
  return Array.from(groups, ([cluster, agents]) => ({ cluster, agents, whole: false }));
}

/** Splits a range of agents at the boundaries of clusters. */
export function splitAtClusters({ agentsPerCluster }: Topology, range: IndexRange): IndexRange[] {
  const parts: IndexRange[] = [];
  for (let from = range.from; from < range.to;) {
    const to = Math.min(range.to, (Math.floor(from / agentsPerCluster) + 1) * agentsPerCluster);
    parts.push({ from, to });
    from = to;
  }
  return parts;
}

/** Groups agents into contiguous ranges (`to` exclusive), each of which one command can name. */
export function runsOf(agents: readonly number[]): readonly IndexRange[] {
  const runs: { from: number; to: number }[] = [];
  for (const agent of agents) {
    const last = runs.at(-1);
    if (last?.to === agent) last.to++;
    else runs.push({ from: agent, to: agent + 1 });
  }
  return runs;
}

interface PartlyUsed {
  readonly cluster: number;
  readonly room: SectorRoom;
  readonly vacant: readonly number[];
}

/** Finds each sector's agent count and empty clusters, and the used clusters that have free slots. */
function survey(
  view: PlacesView,
  only: IndexRange,
): { sectors: SectorRoom[]; inUse: PartlyUsed[] } {
  const { topology } = view;
  const { agentsPerCluster, clustersPerSector } = topology;
  const sectors: SectorRoom[] = Array.from({ length: topology.sectors }, (_, sector) => ({
    sector,
    load: view.loadOf(sector),
    agents: 0,
    empty: [],
  }));
  const inUse: PartlyUsed[] = [];
  for (let cluster = topology.clusters - 1; cluster >= 0; cluster--) {
    const room = sectors[Math.floor(cluster / clustersPerSector)];
    const occupied = occupiedIn(view, cluster);
    room.agents += occupied;
    const vacant = occupied === agentsPerCluster ? [] : vacantOf(view, cluster, only);
    if (vacant.length === 0) continue;
    if (occupied === 0) room.empty.push(cluster);
    else inUse.push({ cluster, room, vacant });
  }
  return { sectors, inUse };
}

function occupiedIn(view: PlacesView, cluster: number): number {
  const { agentsPerCluster } = view.topology;
  let occupied = 0;
  for (let agent = cluster * agentsPerCluster; agent < (cluster + 1) * agentsPerCluster; agent++)
    if (!view.isVacant(agent)) occupied++;
  return occupied;
}

function vacantOf(view: PlacesView, cluster: number, { from, to }: IndexRange): readonly number[] {
  return agentsOfCluster(view.topology, cluster).filter(
    (agent) =>
      agent >= from &&
      agent < to &&
      view.isVacant(agent) &&
      !isNamedRow(view.topology, agent) &&
      view.isAddressed?.(agent) !== true,
  );
}

function lessLoaded(a: SectorRoom, b: SectorRoom): number {
  return a.agents - b.agents || a.load - b.load || a.sector - b.sector;
}
