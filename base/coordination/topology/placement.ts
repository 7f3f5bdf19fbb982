/**
 * Assigns actors to threads. Each sector is placed whole, so traffic between a lead and its agents never crosses
 * threads. Neighboring sectors stay together, so a thread's rows are contiguous in every column. The main thread is 0,
 * and workers are 1 to N.
 */
import { wholeNumber } from "../primitives/check.ts";
import { BASE_SPAWN_CAPACITY, type Topology } from "./topology.ts";

/** The `field` of an error for these arguments, on which released programs may depend. */
const WORKERS_FIELD = "shards";
const WORKER_FIELD = "shard";

/** The smallest block of spawn rows that a worker gets while enough rows are left. */
const MIN_SPAWN_BLOCK = 256;

/** A range of indices; `to` is exclusive. */
export interface IndexRange {
  readonly from: number;
  readonly to: number;
}

/** A spawned child that the mesh starts with, and its parent. */
export interface PlacedChild {
  readonly child: number;
  readonly parent: number;
}

/**
 * The worker (1 to `workers`) of every sector. Each gets a contiguous range, and no two ranges differ by more than one
 * sector. With more workers than sectors, some have none. `workers` is 1–255.
 */
export function placeSectors(sectors: number, workers: number): Uint8Array {
  wholeNumber("sectors", sectors, 1, 65_536);
  wholeNumber(WORKERS_FIELD, workers, 1, 255);
  const workerOf = new Uint8Array(sectors);
  for (let sector = 0; sector < sectors; sector++) {
    workerOf[sector] = 1 + Math.floor((sector * workers) / sectors);
  }
  return workerOf;
}

/** The sectors of one worker under {@link placeSectors}; empty when it has none. */
export function sectorsOfWorker(sectors: number, workers: number, worker: number): IndexRange {
  wholeNumber(WORKER_FIELD, worker, 1, workers);
  return {
    from: Math.ceil(((worker - 1) * sectors) / workers),
    to: Math.ceil((worker * sectors) / workers),
  };
}

/**
 * The indices that a worker assigns to its agents' spawned children; the index alone determines the thread. The spawn
 * range is dealt out evenly in rounds of at least 4,096 rows, so that the rows in use stay near its start however large
 * it is. The range is empty for a `round` after the last.
 */
export function spawnRangeOfWorker(
  topology: Topology,
  workers: number,
  worker: number,
  round: number = 0,
): IndexRange {
  wholeNumber(WORKER_FIELD, worker, 1, workers);
  const first = Math.min(topology.rows, topology.spawnBase + round * rowsPerRound(workers));
  const assigned = Math.min(rowsPerRound(workers), topology.rows - first);
  return {
    from: first + Math.ceil(((worker - 1) * assigned) / workers),
    to: first + Math.ceil((worker * assigned) / workers),
  };
}

function rowsPerRound(workers: number): number {
  return workers * Math.max(MIN_SPAWN_BLOCK, Math.ceil(BASE_SPAWN_CAPACITY / workers));
}

/**
 * The thread of every index: 0 for the orchestrator, and 1 to `workers` for all others. Each of `children` must be
 * listed after its parent. It runs on its parent's thread, whichever worker owns its index.
 */
export function placeIndices(
  topology: Topology,
  workers: number,
  children: readonly PlacedChild[] = [],
): Uint8Array {
  const workerOfSector = placeSectors(topology.sectors, workers);
  const threadOf = new Uint8Array(topology.rows);
  const { agentsPerSector, clustersPerSector, leadBase, coordinatorBase } = topology;
  for (let sector = 0; sector < topology.sectors; sector++) {
    const worker = workerOfSector[sector];
    threadOf.fill(worker, sector * agentsPerSector, (sector + 1) * agentsPerSector);
    const firstLead = leadBase + sector * clustersPerSector;
    threadOf.fill(worker, firstLead, firstLead + clustersPerSector);
    threadOf[coordinatorBase + sector] = worker;
  }
  for (let round = 0; round * rowsPerRound(workers) < topology.spawnCapacity; round++) {
    for (let worker = 1; worker <= workers; worker++) {
      const spawned = spawnRangeOfWorker(topology, workers, worker, round);
      threadOf.fill(worker, spawned.from, spawned.to);
    }
  }
  for (const { child, parent } of children) threadOf[child] = threadOf[parent];
  return threadOf;
}
