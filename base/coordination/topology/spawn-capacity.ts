/** How many spawned children a mesh has rows for. Rows cost address space, and memory only once they are used. */
import { isDeepStrictEqual } from "node:util";
import { BASE_SPAWN_CAPACITY, type Topology, type TopologySize } from "./topology.ts";

/** Live children that each worker can have by default. */
const CHILDREN_PER_WORKER = 100_000;

/**
 * The `spawnCapacity` of a mesh whose options have none. `stored` is that of the snapshot it starts from: a small one
 * was chosen by the user and stays, and any other is a minimum.
 */
export function defaultSpawnCapacity(
  workers: number,
  stored: number = BASE_SPAWN_CAPACITY,
): number {
  return stored < BASE_SPAWN_CAPACITY ? stored : Math.max(stored, workers * CHILDREN_PER_WORKER);
}

/** The same topology with rows for `spawnCapacity` children. No other index changes. */
export function withSpawnCapacity(topology: Topology, spawnCapacity: number): Topology {
  return Object.freeze({ ...topology, spawnCapacity, rows: topology.spawnBase + spawnCapacity });
}

/**
 * Whether two sizes agree in every field but `spawnCapacity`. Children belong to one process, so their capacity may
 * differ between nodes and from one start to the next.
 */
export function isSameSize<Size extends TopologySize>(one: Size, other: Size): boolean {
  const fields = Object.keys({ ...one, ...other }) as (keyof Size)[];
  return fields.every(
    (field) => field === "spawnCapacity" || isDeepStrictEqual(one[field], other[field]),
  );
}
