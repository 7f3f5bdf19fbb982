/**
 * The position of each agent on the map. A cluster's cells form a block, a sector's clusters form a larger block, and
 * sectors form a grid, all in numerical order. Positions are whole cells. A one-cell gap separates clusters; wider gaps
 * separate sectors and leave space for their names.
 */

import { agentNamesIn, type KnownTree } from "./tree-names.ts";
import { type Extent, fittedScale } from "./viewport.ts";

/** Size of a mesh. */
export interface MeshSize {
  readonly sectors: number;
  readonly clustersPerSector: number;
  /** The clusters per sector that the mesh started with; the rest are its growth reserve. Default: all. */
  readonly startingClusters?: number;
  readonly agentsPerCluster: number;
  readonly tree?: KnownTree;
}

/** The map's layout, measured in cells. */
export interface CellLayout extends MeshSize {
  readonly width: number;
  readonly height: number;
  /** Each agent's position in the map: y × width + x. */
  readonly places: Uint32Array;
  /** The agent at each position, or −1 in a gap and in a tree's padding. */
  readonly agents: Int32Array;
  readonly clusterWidth: number;
  readonly sectorWidth: number;
  readonly sectorHeight: number;
  /** The top left corner of a sector. */
  cornerOf(sector: number): Point;
}

/** A position, in cells or in pixels. */
export interface Point {
  readonly x: number;
  readonly y: number;
}

const CLUSTER_GAP = 1;
const SECTOR_GAP_X = 3;
const SECTOR_GAP_Y = 3;
/** Target aspect ratios (width to height) of a cluster's block and a sector's block. */
const CLUSTER_ASPECT = 0.8;
const SECTOR_ASPECT = 2;
/** The cost of empty positions, relative to that of a wrong aspect ratio. */
const WASTE_WEIGHT = 4;
const MAX_COLUMNS = 1_024;

/** Lays out a mesh so that its cells are as large as the area, in device pixels, allows. */
export function layOut(size: MeshSize, area: Extent): CellLayout {
  const { sectors, clustersPerSector, agentsPerCluster } = size;
  // A mesh of kinds alone has no starting clusters.
  const startingClusters = size.startingClusters || clustersPerSector;
  const across = columnsFor(agentsPerCluster, 1, 1, CLUSTER_ASPECT);
  const down = Math.ceil(agentsPerCluster / across);
  const pitchX = across + CLUSTER_GAP;
  const pitchY = down + CLUSTER_GAP;
  const clustersAcross = columnsFor(startingClusters, pitchX, pitchY, SECTOR_ASPECT);
  const clustersDown = Math.ceil(startingClusters / clustersAcross);
  // The reserve goes to the right of the other clusters, where it looks like a wider gap while it is empty.
  const reserveAcross = Math.ceil((clustersPerSector - startingClusters) / clustersDown);
  const sectorWidth = (clustersAcross + reserveAcross) * pitchX - CLUSTER_GAP;
  const sectorHeight = clustersDown * pitchY - CLUSTER_GAP;
  const stepX = sectorWidth + SECTOR_GAP_X;
  const stepY = sectorHeight + SECTOR_GAP_Y;
  const sectorsAcross = columnsIn(area, sectors, stepX, stepY);
  const width = sectorsAcross * stepX - SECTOR_GAP_X;
  const height = Math.ceil(sectors / sectorsAcross) * stepY;
  const places = new Uint32Array(sectors * clustersPerSector * agentsPerCluster);
  const agents = new Int32Array(width * height).fill(-1);
  const cornerOf = (sector: number): Point => ({
    x: (sector % sectorsAcross) * stepX,
    y: Math.floor(sector / sectorsAcross) * stepY + SECTOR_GAP_Y,
  });
  let agent = 0;
  for (let sector = 0; sector < sectors; sector++) {
    const corner = cornerOf(sector);
    for (let cluster = 0; cluster < clustersPerSector; cluster++) {
      const added = cluster - startingClusters;
      const column =
        added < 0 ? cluster % clustersAcross : clustersAcross + Math.floor(added / clustersDown);
      const row = added < 0 ? Math.floor(cluster / clustersAcross) : added % clustersDown;
      const x = corner.x + column * pitchX;
      const y = corner.y + row * pitchY;
      for (let nth = 0; nth < agentsPerCluster; nth++) {
        const place = (y + Math.floor(nth / across)) * width + x + (nth % across);
        places[agent] = place;
        if (!isPadding(size, agent)) agents[place] = agent;
        agent++;
      }
    }
  }
  return {
    ...size,
    width,
    height,
    places,
    agents,
    clusterWidth: across,
    sectorWidth,
    sectorHeight,
    cornerOf,
  };
}

/** The last part of an agent's name in the tree, such as `pump-2`; empty in a free place, and undefined outside a tree. */
export function treeNameOf(
  { tree, agentsPerCluster }: MeshSize,
  agent: number,
): string | undefined {
  const [cluster, place] = [Math.floor(agent / agentsPerCluster), agent % agentsPerCluster];
  if (tree?.agentNames[tree.groupOf[cluster]]?.[place] === undefined) return undefined;
  return agentNamesIn(tree, cluster)[place] ?? "";
}

/** Whether a place is for a member, and has none. */
export function isFree(size: MeshSize, agent: number): boolean {
  return size.tree?.live !== undefined && treeNameOf(size, agent) === "";
}

/** Whether a cluster, by its mesh-wide index, is neither padding nor a free place. */
export function hasCluster(size: MeshSize, cluster: number): boolean {
  const { tree, agentsPerCluster } = size;
  if (isPadding(size, cluster * agentsPerCluster)) return false;
  return tree === undefined || tree.groupOf[cluster] < 0 || tree.clusterNames[cluster] !== "";
}

/** Whether a place only pads a tree to the shape of its topology. Those of named agents come after the starting clusters. */
function isPadding(size: MeshSize, agent: number): boolean {
  const { tree, agentsPerCluster, clustersPerSector, startingClusters = clustersPerSector } = size;
  const cluster = Math.floor(agent / agentsPerCluster) % clustersPerSector;
  return tree !== undefined && cluster < startingClusters && treeNameOf(size, agent) === undefined;
}

/** The position of an agent on the map, in cells. */
export function cellOfAgent({ places, width }: CellLayout, agent: number): Point {
  return { x: places[agent] % width, y: Math.floor(places[agent] / width) };
}

/** The nearest agent in a direction on the map, skipping gaps; the same agent at the edge. */
export function neighbourOf(layout: CellLayout, agent: number, dx: number, dy: number): number {
  const { width, height, agents } = layout;
  let { x, y } = cellOfAgent(layout, agent);
  for (;;) {
    x += dx;
    y += dy;
    if (x < 0 || y < 0 || x >= width || y >= height) return agent;
    const found = agents[y * width + x];
    if (found >= 0) return found;
  }
}

/** Address of an agent by its index. */
export function addressOfAgent(size: MeshSize, agent: number): string {
  const cluster = Math.floor(agent / size.agentsPerCluster);
  const name = treeNameOf(size, agent);
  if (name) return `${size.tree?.clusterNames[cluster]}/${name}`;
  const sector = Math.floor(cluster / size.clustersPerSector);
  const inSector = cluster % size.clustersPerSector;
  return `sector-${sector + 1}/cluster-${inSector + 1}/agent-${(agent % size.agentsPerCluster) + 1}`;
}

/** Address of a cluster by its mesh-wide index. */
export function addressOfCluster({ tree, clustersPerSector }: MeshSize, cluster: number): string {
  const sector = Math.floor(cluster / clustersPerSector);
  return (
    tree?.clusterNames[cluster] ||
    `sector-${sector + 1}/cluster-${(cluster % clustersPerSector) + 1}`
  );
}

/** The sector and the cluster that an address belongs to, from the top; none for a sector or a name. */
export function regionsAbove(size: MeshSize, address: string): string[] {
  const [sector, cluster, agent] = numericAddress(size, address).split("/");
  const covered = clustersOf(size, address);
  if (covered === undefined || cluster === undefined) return [];
  return agent === undefined ? [sector] : [sector, addressOfCluster(size, covered.first)];
}

/** The clusters that a sector has started with; none for any other address. */
export function clustersIn(size: MeshSize, address: string): string[] {
  const covered = /^sector-\d+$/.test(address) ? clustersOf(size, address) : undefined;
  if (covered === undefined) return [];
  const length = size.startingClusters ?? covered.count;
  return Array.from({ length }, (_, nth) => covered.first + nth)
    .filter((cluster) => hasCluster(size, cluster))
    .map((cluster) => addressOfCluster(size, cluster));
}

/** What a sector's label stands for. A tree's operator knows a cluster that has a sector to itself only by its name. */
export function regionOfSector(size: MeshSize, sector: number): string {
  const address = `sector-${sector + 1}`;
  const clusters = size.tree === undefined ? [] : clustersIn(size, address);
  return clusters.length === 1 ? clusters[0] : address;
}

/**
 * The region that a cell without an agent stands for: the cluster below it, whose name is there, or else its sector.
 * Unless `hasClusterNames`, the gap above a sector has only the sector's name. Undefined between sectors.
 */
export function regionAt(
  layout: CellLayout,
  { x, y }: Point,
  hasClusterNames: boolean,
): string | undefined {
  for (let sector = 0; sector < layout.sectors; sector++) {
    const corner = layout.cornerOf(sector);
    if (x < corner.x || x >= corner.x + layout.sectorWidth) continue;
    if (y < corner.y - SECTOR_GAP_Y || y >= corner.y + layout.sectorHeight) continue;
    const below = layout.agents[(y + 1) * layout.width + x] ?? -1;
    if (below < 0 || (y < corner.y && !hasClusterNames)) return regionOfSector(layout, sector);
    const cluster = Math.floor(below / layout.agentsPerCluster);
    return hasCluster(layout, cluster) ? addressOfCluster(layout, cluster) : `sector-${sector + 1}`;
  }
  return undefined;
}

/** A name in at most `letters` letters. Its end stays, because that tells it from its neighbours. */
export function fittedName(name: string, letters: number): string {
  if (name.length <= letters) return name;
  const number = /\d+$/.exec(name)?.[0] ?? "";
  if (number !== "" && number.length >= letters - 1) return number.length <= letters ? number : "";
  const tail = number || name.slice(name.length - Math.floor((letters - 1) / 2));
  return `${name.slice(0, Math.max(0, letters - tail.length - 1))}…${tail}`;
}

/** The numeric address of an agent or a cluster of the tree. Any other text stays as it is. */
export function numericAddress({ tree, clustersPerSector }: MeshSize, address: string): string {
  const [head, agent, deeper] = address.split("/");
  const cluster = head === "" ? -1 : (tree?.clusterNames.indexOf(head) ?? -1);
  if (tree === undefined || cluster < 0 || deeper !== undefined) return address;
  const ofCluster = `sector-${Math.floor(cluster / clustersPerSector) + 1}/cluster-${(cluster % clustersPerSector) + 1}`;
  if (agent === undefined) return ofCluster;
  const place = agent === "" ? -1 : agentNamesIn(tree, cluster).indexOf(agent);
  return place < 0 ? address : `${ofCluster}/agent-${place + 1}`;
}

/** The first cluster and the number of clusters that an address covers; undefined for an unknown kind of address. */
export function clustersOf(
  size: MeshSize,
  address: string,
): { readonly first: number; readonly count: number } | undefined {
  if (address === "orchestrator") {
    return { first: 0, count: size.sectors * size.clustersPerSector };
  }
  const match = /^sector-(\d+)(?:\/cluster-(\d+))?/.exec(numericAddress(size, address));
  if (match === null) return undefined;
  const first = (Number(match[1]) - 1) * size.clustersPerSector;
  if (match[2] === undefined) return { first, count: size.clustersPerSector };
  return { first: first + Number(match[2]) - 1, count: 1 };
}

/** The number of columns that gives the largest whole-pixel cells, with the best shape as a tiebreaker. */
function columnsIn(area: Extent, count: number, blockWidth: number, blockHeight: number): number {
  return cheapestColumns(count, (columns, rows, waste) => {
    const across = area.width / (columns * blockWidth);
    const down = area.height / (rows * blockHeight);
    return waste - fittedScale(Math.min(across, down)) + Math.abs(Math.log(across / down));
  });
}

/** The number of columns for `count` blocks that wastes little space and comes close to `aspect`. */
function columnsFor(count: number, width: number, height: number, aspect: number): number {
  return cheapestColumns(count, (columns, rows, waste) => {
    const shape = Math.abs(Math.log((columns * width) / (rows * height) / aspect));
    return WASTE_WEIGHT * waste + shape;
  });
}

/** `waste` is the number of empty positions in the grid, as a share of `count`. */
function cheapestColumns(
  count: number,
  costOf: (columns: number, rows: number, waste: number) => number,
): number {
  let best = { columns: 1, cost: Number.POSITIVE_INFINITY };
  for (let columns = 1; columns <= Math.min(count, MAX_COLUMNS); columns++) {
    const rows = Math.ceil(count / columns);
    const cost = costOf(columns, rows, (columns * rows - count) / count);
    if (cost < best.cost) best = { columns, cost };
  }
  return best.columns;
}
