/**
 * Pure functions that choose the slots to fill when a mesh grows and the agents to remove when it shrinks.
 *
 *     add:     free slots in used clusters, least loaded sectors first ──▶ new clusters in the smallest sectors
 *     remove:  the newest agents ──▶ whole clusters, each sector's last first
 */
import { isNamedRow, type Topology } from "./topology.ts";

/** What the plans read. */
export interface PlacesView {
  readonly topology: Topology;
  isVacant(agent: number): boolean;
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
  only: { readonly from: number; readonly to: number },
): readonly ClusterPlaces[] {
  const { sectors, inUse } = survey(view, only);
  const plan: ClusterPlaces[] = [];
  let left = count;
  const take = (cluster: number, places: readonly number[], whole: boolean): void => {
    const agents = places.slice(0, left);
    left -= agents.length;
    plan.push({ cluster, agents, whole });
  };
  const byLoad = [...inUse].sort(
    (a, b) => view.loadOf(a.sector) - view.loadOf(b.sector) || a.cluster - b.cluster,
  );
  for (const { cluster, vacant, sector } of byLoad) {
    if (left === 0) return plan;
    sectors[sector].agents += Math.min(left, vacant.length);
    take(cluster, vacant, false);
  }
  const rooms = sectors.filter(({ empty }) => empty.length > 0);
  rooms.sort(lessLoaded);
  while (left > 0 && rooms.length > 0) {
    const room = rooms.shift() as SectorRoom;
    const cluster = room.empty.pop() as number;
    const places = vacantOf(view, cluster, only);
    room.agents += Math.min(left, places.length);
    take(cluster, places, true);
    if (room.empty.length > 0) rooms.splice(placeOf(rooms, room), 0, room);
  }
  return plan;
}

/** Chooses `count` agents to remove, or fewer if there are not enough. `latest` lists added agents, newest first. */
export function planShrink(
  view: PlacesView,
  count: number,
  only: { readonly from: number; readonly to: number },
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
  const byCluster = new Map<number, number[]>();
  for (const agent of chosen) {
    const cluster = Math.floor(agent / agentsPerCluster);
    byCluster.set(cluster, [...(byCluster.get(cluster) ?? []), agent]);
  }
  return [...byCluster].map(([cluster, agents]) => {
    let occupied = 0;
    for (let agent = cluster * agentsPerCluster; agent < (cluster + 1) * agentsPerCluster; agent++)
      if (!view.isVacant(agent)) occupied++;
    return { cluster, agents: agents.sort((a, b) => a - b), whole: occupied === agents.length };
  });
}

/** Groups agents into contiguous ranges (`to` exclusive), each of which one command can name. */
export function runsOf(
  agents: readonly number[],
): readonly { readonly from: number; readonly to: number }[] {
  const runs: { from: number; to: number }[] = [];
  for (const agent of agents) {
    const last = runs.at(-1);
    if (last?.to === agent) last.to++;
    else runs.push({ from: agent, to: agent + 1 });
  }
  return runs;
}

interface Survey {
  readonly sectors: readonly SectorRoom[];
  readonly inUse: readonly {
    readonly cluster: number;
    readonly sector: number;
    readonly vacant: readonly number[];
  }[];
}

/** Finds each sector's agent count and empty clusters, and the used clusters that have free slots. */
function survey(view: PlacesView, only: { readonly from: number; readonly to: number }): Survey {
  const { topology } = view;
  const { agentsPerCluster, clustersPerSector } = topology;
  const sectors: SectorRoom[] = Array.from({ length: topology.sectors }, (_, sector) => ({
    sector,
    load: view.loadOf(sector),
    agents: 0,
    empty: [],
  }));
  const inUse: Survey["inUse"][number][] = [];
  for (let cluster = topology.clusters - 1; cluster >= 0; cluster--) {
    const sector = Math.floor(cluster / clustersPerSector);
    const room = sectors[sector];
    const from = cluster * agentsPerCluster;
    let occupied = 0;
    for (let agent = from; agent < from + agentsPerCluster; agent++)
      if (!view.isVacant(agent)) occupied++;
    room.agents += occupied;
    const vacant = occupied === agentsPerCluster ? [] : vacantOf(view, cluster, only);
    if (vacant.length === 0) continue;
    if (occupied === 0) room.empty.push(cluster);
    else inUse.push({ cluster, sector, vacant });
  }
  return { sectors, inUse };
}

function vacantOf(
  view: PlacesView,
  cluster: number,
  { from, to }: { readonly from: number; readonly to: number },
): readonly number[] {
  const { agentsPerCluster } = view.topology;
  const first = cluster * agentsPerCluster;
  const vacant: number[] = [];
  for (let agent = first; agent < first + agentsPerCluster; agent++)
    if (agent >= from && agent < to && view.isVacant(agent) && !isNamedRow(view.topology, agent))
      vacant.push(agent);
  return vacant;
}

function lessLoaded(a: SectorRoom, b: SectorRoom): number {
  return a.agents - b.agents || a.load - b.load || a.sector - b.sector;
}

/** The position at which to insert a sector into a sorted list. */
function placeOf(rooms: readonly SectorRoom[], room: SectorRoom): number {
  let low = 0;
  let high = rooms.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (lessLoaded(rooms[middle], room) < 0) low = middle + 1;
    else high = middle;
  }
  return low;
}
