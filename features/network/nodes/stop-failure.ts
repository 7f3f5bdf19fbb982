import { MeshError } from "../../../base/api/actor/errors.ts";
import type { HandoverPhase } from "./gateway/sector-migration.ts";

/** What a node's stop has left undone. */
export interface StopOutcome {
  /** The node's name. */
  readonly name: string;
  /** For each sector that another node could have taken, but did not get: the phase in which its handover ended. */
  readonly abandoned: readonly HandoverPhase[];
  /** Whether the stop ended with answers or acknowledgements that had not reached a staying node. */
  readonly hasUndelivered: boolean;
  /** Whether the node has a data directory. */
  readonly hasJournal: boolean;
  /** Whether the shared store has all of the journal that other nodes need. */
  readonly isCopied: boolean;
}

/** The MESH_HANDOVER error of a stop that was not graceful, which says where the states are. Undefined if it was. */
export function stopFailure(outcome: StopOutcome): MeshError | undefined {
  const { name, abandoned, hasUndelivered, hasJournal, isCopied } = outcome;
  if (abandoned.length === 0 && !hasUndelivered && isCopied) return undefined;
  const phases = [...new Set(abandoned)].map(
    (phase) => `${abandoned.filter((each) => each === phase).length} ${phase}`,
  );
  const undone = [
    ...(abandoned.length > 0 ? [`${abandoned.length} of its sectors (${phases.join(", ")})`] : []),
    ...(hasUndelivered ? ["its last messages"] : []),
    ...(isCopied ? [] : ["the end of its journal"]),
  ];
  const consequence =
    hasJournal || abandoned.length === 0
      ? "Other nodes continue as after a crash"
      : "Without a data directory, those agents start again with init";
  const fix = isCopied
    ? "Check that NATS and the shared store answer, or give the stop more time (--drain, deadlineMs)"
    : "Check the shared store, and start this node again with the same data directory";
  return new MeshError(
    "MESH_HANDOVER",
    `node ${name} stopped before it had handed over ${undone.join(" and ")}. ${consequence}. ${fix}`,
  );
}
