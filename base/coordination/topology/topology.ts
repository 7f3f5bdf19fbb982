/**
 * The mesh's tree as one space of 32-bit indices. An actor's index is its registry row and its id on the wire, and
 * division gives its position in the tree.
 *
 *     0            agents       +clusters     +sectors      +1       +spawnCapacity
 *     ├─ agents ───┼─ leads ────┼─ coord. ────┼─ orch. ─────┼─ spawned ──┤ rows
 *     by sector,    by sector,    by sector                   children made while running
 *     cluster,      cluster
 *     agent
 *
 * A mesh that can grow reserves the last clusters of every sector. Their slots exist, vacant, from the start, so later
 * agents already have addresses and no address ever changes. The clusters of named agents come after those.
 */

import { wholeNumber } from "../primitives/check.ts";
import { assignClasses, type ClassShares, classCounts } from "./class-mix.ts";
import { IMPEDANCE_CLASSES } from "./impedance-class.ts";
import { DEFAULT_SHAPE, MAX_AGENTS, MAX_SHAPE, type Shape, shapeFor } from "./shape.ts";
import {
  hasAgentAt,
  type PlacedTree,
  placeTree,
  type RoleLayout,
  type TreeLayout,
} from "./tree.ts";
import { type PlacedRefs, placeRefs, type RefTable } from "./tree-refs.ts";

/** The kind of actor at an index. */
export type NodeKind = "agent" | "lead" | "coordinator" | "orchestrator" | "spawned";

/** The size of a mesh. All fields are optional. */
export interface TopologyOptions {
  /**
   * Total agents, 1–10,000,000. Any of the next three options that are omitted are chosen to give exactly this many.
   */
  readonly total?: number;
  /** 1–65,536. Default 100. */
  readonly sectors?: number;
  /** 1–65,536. Default 10. */
  readonly clustersPerSector?: number;
  /** 1–1,000; at most 100 is recommended. Default 30. */
  readonly agentsPerCluster?: number;
  /**
   * Children that may be alive at once in one process, 0–33,554,432, split evenly among its workers. Unused capacity
   * takes almost no memory. `createMesh` defaults to 100,000 for each worker, `createTopology` to 4,096.
   */
  readonly spawnCapacity?: number;
  /**
   * Agents that can be added while the mesh runs, 0–1,000,000, rounded up to the same number of whole clusters in every
   * sector. Default 0: no growth.
   */
  readonly growth?: number;
  /** Rows for named agents, rounded up like `growth`. `createMesh` sets it from `maxActive`. Default 0. */
  readonly named?: number;
  /** Shares of the impedance classes. Default: the `allocation` of each class in `IMPEDANCE_CLASSES`. */
  readonly classes?: ClassShares;
  /** The class index of each slot in index order, instead of shares. Used to reproduce another mesh. */
  readonly classOf?: Uint8Array;
  /** The names and roles of the agents. `createMesh` sets it, and the size, from its own option `tree`. */
  readonly tree?: TreeLayout;
  /** The refs of a tree that has changed. The mesh sets it from its stored data. */
  readonly refs?: RefTable;
}

/** The options that reproduce a topology, apart from its classes. */
export type TopologySize = Required<
  Omit<TopologyOptions, "total" | "named" | "classes" | "classOf" | "tree" | "refs">
> &
  Pick<TopologyOptions, "named" | "tree" | "refs">;

/** Size and index space of a mesh; frozen, the same on every thread. */
export interface Topology {
  readonly sectors: number;
  /** Includes the reserved clusters, which are the last in each sector. */
  readonly clustersPerSector: number;
  /** Clusters of each sector with which the mesh starts. */
  readonly startingClusters: number;
  readonly agentsPerCluster: number;
  /** Clusters of the whole mesh. */
  readonly clusters: number;
  readonly agentsPerSector: number;
  /** Agent slots reserved for growth, as whole clusters in every sector. */
  readonly growth: number;
  /** Agent slots for named agents, as the last clusters of every sector. */
  readonly named: number;
  /** Agent slots in the whole mesh, including vacant ones: indices 0 to `agents` − 1. */
  readonly agents: number;
  /** Index of the first cluster lead. */
  readonly leadBase: number;
  /** Index of the first sector coordinator. */
  readonly coordinatorBase: number;
  readonly orchestrator: number;
  /** Index of the first slot for spawned children. */
  readonly spawnBase: number;
  readonly spawnCapacity: number;
  /** Number of indices in use: rows that the registry needs. */
  readonly rows: number;
  /** Class index by agent. Never write to it. */
  readonly classOf: Uint8Array;
  /** The names and roles of the agents; only in a mesh that was given a `tree`. */
  readonly tree?: PlacedTree | undefined;
  /** Only in a mesh whose tree has changed. In any other, an agent's ref is its index. */
  readonly refs?: PlacedRefs | undefined;
}

export { MAX_AGENTS };

/** The `spawnCapacity` of a topology made without one, and without knowing the number of workers. */
export const BASE_SPAWN_CAPACITY = 4_096;
/** The largest `spawnCapacity`. A power of two, because a child's ref has its row in the low bits. */
export const MAX_SPAWN_CAPACITY: number = 2 ** 25;

/** Makes a topology. RangeError names the field, its value and what was expected. */
export function createTopology(options: TopologyOptions = {}): Topology {
  const shape = options.total === undefined ? options : shapeFor(options.total, options);
  const factor = (name: keyof Shape): number =>
    wholeNumber(name, shape[name] ?? DEFAULT_SHAPE[name], 1, MAX_SHAPE[name]);
  const sectors = factor("sectors");
  const wantedNamed = wholeNumber("named", options.named ?? 0, 0, MAX_AGENTS);
  const isOnlyNamed = wantedNamed > 0 && shape.clustersPerSector === 0;
  const startingClusters = isOnlyNamed ? 0 : factor("clustersPerSector");
  const agentsPerCluster = factor("agentsPerCluster");
  const children = options.spawnCapacity ?? BASE_SPAWN_CAPACITY;
  const spawnCapacity = wholeNumber("spawnCapacity", children, 0, MAX_SPAWN_CAPACITY);
  const wanted = wholeNumber("growth", options.growth ?? 0, 0, 1_000_000);
  const reserved = Math.ceil(wanted / agentsPerCluster / sectors);
  const namedClusters = Math.ceil(wantedNamed / agentsPerCluster / sectors);
  const clustersPerSector = startingClusters + reserved + namedClusters;
  const clusters = sectors * clustersPerSector;
  const agents = wholeNumber(
    reserved > 0
      ? "sectors × clustersPerSector × agentsPerCluster + growth"
      : "sectors × clustersPerSector × agentsPerCluster",
    clusters * agentsPerCluster,
    1,
    MAX_AGENTS,
  );
  const orchestrator = agents + clusters + sectors;
  const parts = [startingClusters, reserved, namedClusters] as const;
  const tree =
    options.tree && placeTree(options.tree, { sectors, clustersPerSector, agentsPerCluster });
  const classOf =
    options.classOf === undefined
      ? ((tree && classesOfTree(tree, agents)) ??
        classesOf(sectors, parts, agentsPerCluster, options.classes))
      : givenClasses(options.classOf, agents);
  return Object.freeze({
    sectors,
    clustersPerSector,
    startingClusters,
    agentsPerCluster,
    clusters,
    agentsPerSector: clustersPerSector * agentsPerCluster,
    growth: sectors * reserved * agentsPerCluster,
    named: sectors * namedClusters * agentsPerCluster,
    agents,
    leadBase: agents,
    coordinatorBase: agents + clusters,
    orchestrator,
    spawnBase: orchestrator + 1,
    spawnCapacity,
    rows: orchestrator + 1 + spawnCapacity,
    classOf,
    ...(tree && { tree }),
    ...(options.refs && { refs: placeRefs(options.refs, tree, agents) }),
  });
}

/** The size of a topology. */
export function topologySize(topology: Topology): TopologySize {
  const { sectors, startingClusters, agentsPerCluster, spawnCapacity, growth, named } = topology;
  const size = {
    sectors,
    clustersPerSector: startingClusters,
    agentsPerCluster,
    spawnCapacity,
    growth,
    ...(topology.tree && { tree: topology.tree.layout }),
    ...(topology.refs && { refs: topology.refs.table }),
  };
  return named === 0 ? size : { ...size, named };
}

/** Formats a size for display, without the capacity for children. */
export function sizeInWords(size: TopologySize): string {
  const { sectors, clustersPerSector, agentsPerCluster, growth } = size;
  const agents = `${sectors} × ${clustersPerSector} × ${agentsPerCluster} agents`;
  const reserve = growth === 0 ? "" : `, ${growth} places for growth`;
  const named = size.named ? `, ${size.named} rows for named agents (maxActive)` : "";
  return `${agents}${reserve}${named}`;
}

/** Whether this slot has an agent when the mesh starts, that is, it is not reserved, vacant or left over by a tree. */
export function isOccupiedAtStart(topology: Topology, agent: number): boolean {
  if (topology.tree !== undefined) return hasAgentAt(topology.tree, agent);
  const within = agent % topology.agentsPerSector;
  return within < topology.startingClusters * topology.agentsPerCluster;
}

/** Whether a row is for a fixed agent. */
export function isFixedRow(topology: Topology, row: number): boolean {
  return row >= 0 && row < topology.agents && !isNamedRow(topology, row);
}

/** Whether a row is one of those that named agents use in turn. */
export function isNamedRow(
  { agents, agentsPerSector, named, sectors }: Topology,
  row: number,
): boolean {
  return named > 0 && row < agents && row % agentsPerSector >= agentsPerSector - named / sectors;
}

/** A sector's rows for named agents; `to` is exclusive. */
export function namedRowsOf(
  { agentsPerSector, named, sectors }: Topology,
  sector: number,
): { readonly from: number; readonly to: number } {
  const to = (sector + 1) * agentsPerSector;
  return { from: to - named / sectors, to };
}

function givenClasses(classOf: Uint8Array, agents: number): Uint8Array {
  wholeNumber("classOf.length", classOf.length, agents, agents);
  const last = IMPEDANCE_CLASSES.length - 1;
  wholeNumber("classOf", classOf.find((index) => index > last) ?? 0, 0, last);
  return classOf;
}

/** A role without a class runs in the process, and has class 0, the fastest. */
function classesOfTree(tree: PlacedTree, agents: number): Uint8Array {
  const classOf = new Uint8Array(agents);
  const indexOf = (role: RoleLayout): number =>
    Math.max(
      0,
      IMPEDANCE_CLASSES.findIndex(({ name }) => name === role.class),
    );
  for (const [group, roles] of tree.roles.entries()) {
    const classes = roles.map(indexOf);
    for (const cluster of tree.clustersOf[group])
      classOf.set(classes, cluster * tree.agentsPerCluster);
  }
  return classOf;
}

/** Assigns classes to the starting and reserved slots separately, so that a reserve changes no agent's class. */
function classesOf(
  sectors: number,
  [starting, reserved, named]: readonly [number, number, number],
  agentsPerCluster: number,
  shares: ClassShares | undefined,
): Uint8Array {
  const assign = (clusters: number): Uint8Array => {
    const counts = classCounts(sectors * clusters * agentsPerCluster, shares);
    return assignClasses(sectors, clusters, agentsPerCluster, counts);
  };
  const there = assign(starting);
  if (reserved + named === 0) return there;
  const spare = assign(reserved);
  const [mine, more] = [starting * agentsPerCluster, reserved * agentsPerCluster];
  // Named agents run in the process, and keep class 0, the fastest.
  const classOf = new Uint8Array(there.length + spare.length + sectors * named * agentsPerCluster);
  for (let sector = 0; sector < sectors; sector++) {
    const at = sector * (mine + more + named * agentsPerCluster);
    classOf.set(there.subarray(sector * mine, (sector + 1) * mine), at);
    classOf.set(spare.subarray(sector * more, (sector + 1) * more), at + mine);
  }
  return classOf;
}

/** The kind of actor at `index`. Throws RangeError outside the index space. */
export function kindOf(topology: Topology, index: number): NodeKind {
  if (index >= 0 && index < topology.agents) return "agent";
  wholeNumber("index", index, 0, topology.rows - 1);
  if (index < topology.coordinatorBase) return "lead";
  if (index < topology.orchestrator) return "coordinator";
  return index === topology.orchestrator ? "orchestrator" : "spawned";
}

/** Index of an agent by its place; `cluster` counts within the sector, `agent` within the cluster. */
export function agentIndex(
  topology: Topology,
  sector: number,
  cluster: number,
  agent: number,
): number {
  wholeNumber("sector", sector, 0, topology.sectors - 1);
  wholeNumber("cluster", cluster, 0, topology.clustersPerSector - 1);
  wholeNumber("agent", agent, 0, topology.agentsPerCluster - 1);
  return (sector * topology.clustersPerSector + cluster) * topology.agentsPerCluster + agent;
}

/**
 * The mesh-wide cluster index of an agent or lead, from 0; −1 for coordinators, the orchestrator and spawned children.
 */
export function clusterOf(topology: Topology, index: number): number {
  if (index < topology.agents) return Math.floor(index / topology.agentsPerCluster);
  if (index < topology.coordinatorBase) return index - topology.leadBase;
  return -1;
}

/** Sector of an agent, lead or coordinator, from 0; −1 for the orchestrator and spawned children. */
export function sectorOf(topology: Topology, index: number): number {
  if (index < topology.agents) return Math.floor(index / topology.agentsPerSector);
  if (index < topology.coordinatorBase) {
    return Math.floor((index - topology.leadBase) / topology.clustersPerSector);
  }
  return index < topology.orchestrator ? index - topology.coordinatorBase : -1;
}

/** The sector of a fixed agent's row; −1 for any other row. */
export function fixedSectorOf(topology: Topology, row: number): number {
  return isFixedRow(topology, row) ? sectorOf(topology, row) : -1;
}

/** The agent slots of a cluster, given its mesh-wide index. Allocates a list. */
export function agentsOfCluster({ agentsPerCluster }: Topology, cluster: number): number[] {
  return Array.from({ length: agentsPerCluster }, (_, i) => cluster * agentsPerCluster + i);
}

/** The mesh-wide indices of a sector's clusters. Allocates a list. */
export function clustersOfSector({ clustersPerSector }: Topology, sector: number): number[] {
  return Array.from({ length: clustersPerSector }, (_, i) => sector * clustersPerSector + i);
}

/** Index of a cluster's lead, given the mesh-wide cluster index. */
export function leadOf(topology: Topology, cluster: number): number {
  return topology.leadBase + cluster;
}

/** Index of the coordinator of a sector. */
export function coordinatorOf(topology: Topology, sector: number): number {
  return topology.coordinatorBase + sector;
}

/** Index of the parent in the tree; −1 for the orchestrator and for spawned children, which are outside the tree. */
export function parentOf(topology: Topology, index: number): number {
  if (index < topology.agents) return leadOf(topology, clusterOf(topology, index));
  if (index < topology.coordinatorBase) return coordinatorOf(topology, sectorOf(topology, index));
  return index < topology.orchestrator ? topology.orchestrator : -1;
}
