/** The settings of a journal, and the sizes that follow from them. */

import type { MeshPlan } from "../../actors/thread/memory.ts";
import type { Topology } from "../../base/coordination/topology/topology.ts";

/** Bytes after which a segment is full. */
export const SEGMENT_BYTES: number = 8 * 1024 * 1024;
/** Segment size with several nodes. It is smaller because agents wait while their new node reads the journal. */
export const COPIED_SEGMENT_BYTES: number = 1024 * 1024;
const MIN_RING_BYTES = 1024 * 1024;
/** Ring space for each of a worker's agents, and at most for all: a cascade's states must not wait for a slow disk. */
const RING_BYTES_AN_AGENT = 1024;
const MAX_AGENTS_RING_BYTES = 32 * 1024 * 1024;
/** The entries for all one-way calls of one action, which must fit at once: see `features/named/transaction.ts`. */
const ACTION_SENDS_BYTES = 6.5 * 1024 * 1024;

/** The mesh's settings that the journal depends on. */
export interface JournalSettings extends Pick<MeshPlan, "predictor" | "maxPayloadBytes"> {
  readonly dataDir: string | undefined;
  /** Sets an existing journal aside instead of resuming from it. */
  readonly fresh: boolean;
  readonly topology: Topology;
  readonly workers: number;
  /** URLs of the agents' modules, and each agent's index into them; without indices all run the first. */
  readonly modules: readonly string[];
  readonly moduleOf: Uint16Array | undefined;
  readonly checkpointMs: number;
}

/** The size of each thread's journal ring, bytes. */
export function journalRingBytes(settings: JournalSettings): number {
  const { maxPayloadBytes, topology, workers } = settings;
  // Half a ring must hold the longest entry (an operation with its map of agents), wherever the entry begins.
  const longest = Math.max(2 * maxPayloadBytes, maxPayloadBytes + topology.agents / 8) + 64 * 1024;
  // Beside those calls: the state, the reserve and the padding of `RingSpace.hasRoomFor`.
  const least = topology.named > 0 ? ACTION_SENDS_BYTES + 5 * maxPayloadBytes : MIN_RING_BYTES;
  const states = Math.min(MAX_AGENTS_RING_BYTES, (topology.agents / workers) * RING_BYTES_AN_AGENT);
  return 2 ** Math.ceil(Math.log2(Math.max(least, 4 * longest, states)));
}
