import { MeshError } from "../../api/actor/errors.ts";

/** What a node's stop has left undone. */
export interface StopOutcome {
  /** The node's name. */
  readonly name: string;
  /** Sectors that another node could have taken, but whose handover did not finish. */
  readonly abandonedSectors: number;
  /** Whether the node has a data directory. */
  readonly hasJournal: boolean;
  /** Whether the shared store has all of the journal that other nodes need. */
  readonly isCopied: boolean;
}

/** The MESH_HANDOVER error of a stop that was not graceful, which says where the states are. Undefined if it was. */
export function stopFailure(outcome: StopOutcome): MeshError | undefined {
  const { name, abandonedSectors, hasJournal, isCopied } = outcome;
  if (!isCopied)
    return new MeshError(
      "MESH_HANDOVER",
      `node ${name} stopped before the shared store had the end of its journal; other nodes continue as after a ` +
        "crash. Check the shared store, and start this node again with the same data directory",
    );
  if (abandonedSectors === 0) return undefined;
  const consequence = hasJournal
    ? "other nodes take them from its journal's copy, as after a crash"
    : "without a data directory, their agents start again with init";
  return new MeshError(
    "MESH_HANDOVER",
    `node ${name} stopped before it had handed over ${abandonedSectors} of its sectors; ${consequence}. Check that ` +
      "NATS and the shared store answer, or give the stop more time (--drain, deadlineMs)",
  );
}
