/** The size of the growth reserve when the user has not chosen one. */
import {
  createTopology,
  MAX_AGENTS,
  type TopologySize,
} from "../../../base/coordination/topology/topology.ts";
import { readIdentities } from "../../../base/trust/keys/identity-file.ts";
import { hasKeys, keyPaths, readKeys } from "../../../base/trust/keys/key-files.ts";
import { sizeOfJournal } from "../../../storage/journal/journal-size.ts";

/** One reserve slot per this many agents: a mesh of 30,000 can grow by at least 1,000. */
const AGENTS_PER_PLACE = 30;

/** The size at which a mesh starts. */
export type StartingSize = Pick<TopologySize, "sectors" | "clustersPerSector" | "agentsPerCluster">;

/** How a mesh is started. */
export interface Start {
  /** True if the data directory's stored states are set aside. */
  readonly isFresh: boolean;
  /** True if it joins other nodes, which must have the same size. */
  readonly isNode: boolean;
}

/**
 * The default `topology.growth` for a data directory. An existing directory keeps its reserve, because states and keys
 * are indexed by slot. A new mesh gets a thirtieth of its agents. A node takes its reserve from the keys, the only data
 * that all nodes share, and has none without keys.
 *
 * The reserve is rounded up to whole clusters in every sector. Keys made for a mesh without a reserve leave it none.
 */
export function reserveFor(size: StartingSize, dataDir: string, start: Start): number {
  const keyed = keyedReserve(size, dataDir);
  if (start.isNode) return keyed ?? 0;
  const kept = start.isFresh ? undefined : keptReserve(size, dataDir);
  return kept ?? keyed ?? usualReserve(size);
}

/** The reserve recorded in the data directory; undefined unless the directory is for a mesh of this size. */
export function keptReserve(size: StartingSize, dataDir: string): number | undefined {
  const kept = sizeOfJournal(dataDir);
  return kept !== undefined && isAlike(kept, size) ? kept.growth : undefined;
}

/** The default reserve, or 0 if it would exceed the maximum mesh size. */
function usualReserve(size: StartingSize): number {
  const { sectors, clustersPerSector, agentsPerCluster } = size;
  const agents = sectors * clustersPerSector * agentsPerCluster;
  const reserved = Math.ceil(clustersPerSector / AGENTS_PER_PLACE);
  const places = agents + sectors * reserved * agentsPerCluster;
  return places > MAX_AGENTS ? 0 : Math.ceil(agents / AGENTS_PER_PLACE);
}

/** The reserve, either the default or 0, whose slots match the stored keys. */
function keyedReserve(size: StartingSize, dataDir: string): number | undefined {
  if (!hasKeys(dataDir)) return undefined;
  const { identities } = keyPaths(dataDir);
  try {
    const { shape } = readIdentities(readKeys(identities), identities);
    return [0, usualReserve(size)].find((growth) =>
      isAlike(shape, createTopology({ ...size, growth })),
    );
  } catch {
    // The code that uses the keys reports what is wrong with them.
    return undefined;
  }
}

function isAlike(one: StartingSize, other: StartingSize): boolean {
  return (
    one.sectors === other.sectors &&
    one.clustersPerSector === other.clustersPerSector &&
    one.agentsPerCluster === other.agentsPerCluster
  );
}
