/**
 * Assigns actors to threads. Each sector is placed whole, so traffic between a lead and its agents never crosses
 * threads. Neighboring sectors stay together, so a thread's rows are contiguous in every column. The main thread is 0,
 * and shards are 1 to N.
 */
import { wholeNumber } from "../primitives/check.ts";
import { BASE_SPAWN_CAPACITY, type Topology } from "./topology.ts";

/** The smallest block of spawn rows that a shard gets while enough rows are left. */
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
 * Shard (1 to `shards`) of every sector: contiguous and even, no two shards differ by more than one
 * sector. With more shards than sectors some shards have none. `shards` is 1–255.
 */
export function placeSectors(sectors: number, shards: number): Uint8Array {
  wholeNumber("sectors", sectors, 1, 65_536);
  wholeNumber("shards", shards, 1, 255);
  const shardOf = new Uint8Array(sectors);
  for (let sector = 0; sector < sectors; sector++) {
    shardOf[sector] = 1 + Math.floor((sector * shards) / sectors);
  }
  return shardOf;
}

/** The sectors of one shard under {@link placeSectors}; empty when it has none. */
export function sectorsOfShard(sectors: number, shards: number, shard: number): IndexRange {
  wholeNumber("shard", shard, 1, shards);
  return {
    from: Math.ceil(((shard - 1) * sectors) / shards),
    to: Math.ceil((shard * sectors) / shards),
  };
}

/**
 * The indices that a shard assigns to its agents' spawned children; the index alone determines the thread. The spawn
 * range is dealt out evenly in rounds of at least 4,096 rows, so that the rows in use stay near its start however large
 * it is. The range is empty for a `round` after the last.
 */
export function spawnRangeOfShard(
  topology: Topology,
  shards: number,
  shard: number,
  round: number = 0,
): IndexRange {
  wholeNumber("shard", shard, 1, shards);
  const first = Math.min(topology.rows, topology.spawnBase + round * rowsPerRound(shards));
  const assigned = Math.min(rowsPerRound(shards), topology.rows - first);
  return {
    from: first + Math.ceil(((shard - 1) * assigned) / shards),
    to: first + Math.ceil((shard * assigned) / shards),
  };
}

function rowsPerRound(shards: number): number {
  return shards * Math.max(MIN_SPAWN_BLOCK, Math.ceil(BASE_SPAWN_CAPACITY / shards));
}

/**
 * The thread of every index: 0 for the orchestrator, and 1 to `shards` for all others. Each of `children` must be
 * listed after its parent. It runs on its parent's thread, whichever shard owns its index.
 */
export function placeIndices(
  topology: Topology,
  shards: number,
  children: readonly PlacedChild[] = [],
): Uint8Array {
  const shardOfSector = placeSectors(topology.sectors, shards);
  const threadOf = new Uint8Array(topology.rows);
  const { agentsPerSector, clustersPerSector, leadBase, coordinatorBase } = topology;
  for (let sector = 0; sector < topology.sectors; sector++) {
    const shard = shardOfSector[sector];
    threadOf.fill(shard, sector * agentsPerSector, (sector + 1) * agentsPerSector);
    const firstLead = leadBase + sector * clustersPerSector;
    threadOf.fill(shard, firstLead, firstLead + clustersPerSector);
    threadOf[coordinatorBase + sector] = shard;
  }
  for (let round = 0; round * rowsPerRound(shards) < topology.spawnCapacity; round++) {
    for (let shard = 1; shard <= shards; shard++) {
      const spawned = spawnRangeOfShard(topology, shards, shard, round);
      threadOf.fill(shard, spawned.from, spawned.to);
    }
  }
  for (const { child, parent } of children) threadOf[child] = threadOf[parent];
  return threadOf;
}
