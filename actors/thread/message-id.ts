import {
  addressOf,
  indexOfAddress,
  numericAddressOf,
} from "../../base/coordination/topology/address.ts";
import type { Topology } from "../../base/coordination/topology/topology.ts";
import { isLiveRow } from "../../base/coordination/topology/tree.ts";
import { formerSender } from "../../base/coordination/topology/tree-refs.ts";
import type { TracedMessage } from "../../mailbox/message-trace.ts";
import type { ThreadView } from "./memory.ts";

/** The sender name in the ids of messages from outside the mesh. */
const OUTSIDE = "outside";

/** A message id: the sender's address and the sequence number assigned by the sender's thread. */
export function messageIdOf(topology: Topology, source: number, sequence: number): string {
  return `${senderNameOf(topology, source)}#${sequence}`;
}

/** The sender in a message's id. In an origin id, it may be an address from before the tree was changed. */
export function senderNameOf(topology: Topology, source: number): string {
  if (source < -1) return topology.refs?.table.senders[formerSender(source)] ?? OUTSIDE;
  if (isOutside(topology, source)) return OUTSIDE;
  // An id must stay the same after its sender has left.
  return isLiveRow(topology.tree, source)
    ? numericAddressOf(topology, source)
    : addressOf(topology, source);
}

/** Whether a frame was sent from outside the mesh. */
export function isOutside(topology: Topology, source: number): boolean {
  return source < 0 || source === topology.orchestrator;
}

/** The trace record of a message; undefined if it has been overwritten or the id is invalid. */
export function findMessage(view: ThreadView, messageId: string): TracedMessage | undefined {
  const at = messageId.lastIndexOf("#");
  const sequence = Number(messageId.slice(at + 1));
  if (at < 0 || !Number.isSafeInteger(sequence) || sequence <= 0) return undefined;
  const sender = messageId.slice(0, at);
  const source =
    sender === OUTSIDE ? view.topology.orchestrator : indexOfAddress(view.topology, sender);
  if (source < 0) return undefined;
  const found = view.traces.find(view.placement[source], sequence);
  return found?.source === source ? found : undefined;
}

/** The id of the message that caused this one; undefined if there is none or its record has been overwritten. */
export function causationIdOf(
  view: ThreadView,
  source: number,
  sequence: number,
): string | undefined {
  const from = source < 0 ? view.topology.orchestrator : source;
  const cause = view.traces.find(view.placement[from], sequence)?.cause;
  return cause && messageIdOf(view.topology, cause.source, cause.sequence);
}
