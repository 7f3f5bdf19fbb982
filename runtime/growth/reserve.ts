/** How many places for growth a mesh has whose starter has not said it. */
import { createTopology, MAX_AGENTS, type TopologySize } from "../../coordination/topology.ts";
import { sizeOfJournal } from "../journal/journal-size.ts";
import { readIdentities } from "../trust/identity-file.ts";
import { hasKeys, keyPaths, readKeys } from "../trust/key-files.ts";

/** A mesh of 30,000 agents can grow by 1,000 (spec 10.2). */
const AGENTS_A_PLACE = 30;

/** With how many agents a mesh starts. */
export type StartingSize = Pick<TopologySize, "sectors" | "clustersPerSector" | "agentsPerCluster">;

/** How a mesh is started. */
export interface Start {
  /** What the data folder has of states is set aside. */
  readonly isFresh: boolean;
  /** With other nodes, which must have the same size. */
  readonly isNode: boolean;
}

/**
 * `topology.growth` for a data folder: what the mesh has that it is of, for states and keys are counted by places; of a
 * new mesh a thirtieth of its agents. Of what a node has only its keys are those of all: without them it has none.
 *
 * The reserve is rounded up to whole clusters in every sector. Keys that were made for a mesh without a reserve leave
 * it none.
 */
export function reserveFor(size: StartingSize, dataDir: string, start: Start): number {
  const keyed = keyedReserve(size, dataDir);
  if (start.isNode) return keyed ?? 0;
  const kept = start.isFresh ? undefined : keptReserve(size, dataDir);
  return kept ?? keyed ?? usualReserve(size);
}

/** What a mesh of this size has in reserve that the data folder is of; undefined when it is of none. */
export function keptReserve(size: StartingSize, dataDir: string): number | undefined {
  const kept = sizeOfJournal(dataDir);
  return kept !== undefined && isAlike(kept, size) ? kept.growth : undefined;
}

/** None where the largest mesh would have no room for it. */
function usualReserve(size: StartingSize): number {
  const { sectors, clustersPerSector, agentsPerCluster } = size;
  const agents = sectors * clustersPerSector * agentsPerCluster;
  const reserved = Math.ceil(clustersPerSector / AGENTS_A_PLACE);
  const places = agents + sectors * reserved * agentsPerCluster;
  return places > MAX_AGENTS ? 0 : Math.ceil(agents / AGENTS_A_PLACE);
}

/** With which of the usual reserve and none the places are those that there are keys for. */
function keyedReserve(size: StartingSize, dataDir: string): number | undefined {
  if (!hasKeys(dataDir)) return undefined;
  const { identities } = keyPaths(dataDir);
  try {
    const { shape } = readIdentities(readKeys(identities), identities);
    return [0, usualReserve(size)].find((growth) =>
      isAlike(shape, createTopology({ ...size, growth })),
    );
  } catch {
    // What is wrong with them says whoever needs them.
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
