import type { TopologyOptions } from "../../base/coordination/topology/topology.ts";
import { DENSE_LOAD, HOURLY_LOAD, type Load } from "./workload.ts";

/** Maximum agents in a simulation. */
export const MAX_SIMULATED_AGENTS = 1_000_000;

const AGENTS_PER_CLUSTER = 30;
const CLUSTERS_PER_SECTOR = 10;
const MAX_SECTORS = 65_536;
/** Workers of a large mesh; losing one loses a quarter of the mesh. */
const WORKERS = 4;
/** Few, so that the rows of the jobs' children are reused. */
const SPAWN_CAPACITY = 64;
/** From this size on, a mesh gets the hourly load instead of the dense one. */
const LARGE_AGENTS = 3000;

/** Size, threads and load of a simulated mesh. */
export interface Shape {
  readonly topology: TopologyOptions;
  readonly workers: number;
  readonly load: Load;
  readonly custodyBytes: number;
}

/**
 * The shape of a mesh of exactly `agents` agents: clusters of 30 and sectors of 10 clusters where the number divides,
 * and smaller ones otherwise. Throws RangeError when that would need too many sectors.
 */
export function shapeOf(agents: number): Shape {
  const isSmall = agents < LARGE_AGENTS;
  // Even a small mesh needs several sectors, so that it can lose one worker of several.
  const perCluster = largestDivisor(agents, isSmall ? 5 : AGENTS_PER_CLUSTER);
  const clusters = agents / perCluster;
  const perSector = largestDivisor(clusters, isSmall ? 2 : CLUSTERS_PER_SECTOR);
  const sectors = clusters / perSector;
  if (sectors > MAX_SECTORS)
    throw new RangeError(
      `agents: expected a number that divides into sectors of up to 300, got ${agents}`,
    );
  return {
    topology: {
      sectors,
      clustersPerSector: perSector,
      agentsPerCluster: perCluster,
      spawnCapacity: SPAWN_CAPACITY,
    },
    workers: Math.min(isSmall ? 3 : WORKERS, sectors),
    load: isSmall ? DENSE_LOAD : HOURLY_LOAD,
    custodyBytes: custodyBytesFor(agents),
  };
}

/** Shortens the scatter interval for a short run, so that the run still has scatters. */
export function loadWithin(load: Load, forMs: number): Load {
  const leastMs = Math.max(DENSE_LOAD.scatterEveryMs, forMs / 10);
  return { ...load, scatterEveryMs: Math.min(load.scatterEveryMs, leastMs) };
}

/** Custody bytes per worker for a mesh of this size. */
export function custodyBytesFor(agents: number): number {
  const mebibytes = agents < LARGE_AGENTS ? 8 : Math.min(512, Math.ceil(agents / 500));
  return mebibytes * 1024 * 1024;
}

function largestDivisor(number: number, most: number): number {
  for (let divisor = Math.min(most, number); divisor > 1; divisor--)
    if (number % divisor === 0) return divisor;
  return 1;
}
