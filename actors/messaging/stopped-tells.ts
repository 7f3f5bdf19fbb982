import { isNamedRow, type Topology } from "../../base/coordination/topology/topology.ts";
import { FrameFlag, FrameKind, frameFlags, frameKind, JOURNALED } from "../../mailbox/frame.ts";

/** A timer ends with its incarnation, and a tell with a receipt is resent by the node that it came from. */
const NOT_STORED = FrameFlag.TIMER | FrameFlag.VOLATILE | FrameFlag.RECEIPT;

/**
 * Whether a mesh with a journal keeps a message that waits at its stop for the next start. `type` is the type word of the
 * message's frame. Children and the rows of named agents do not outlast the stop.
 */
export function outlastsStop(topology: Topology, type: number, target: number): boolean {
  if (frameKind(type) !== FrameKind.TELL) return false;
  if ((frameFlags(type) & JOURNALED) !== 0) return true;
  const isForFixedAgent = target < topology.agents && !isNamedRow(topology, target);
  // The next start makes it a dead letter, which a worker that is dead or stuck at the stop cannot.
  const isForRemovedMember = target === topology.tree?.members?.formerRow;
  return (isForFixedAgent || isForRemovedMember) && (frameFlags(type) & NOT_STORED) === 0;
}
