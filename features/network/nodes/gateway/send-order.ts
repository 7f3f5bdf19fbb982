import { getOrCreate } from "../../../../base/coordination/primitives/bounded-map.ts";
import { isFixedRow, type Topology } from "../../../../base/coordination/topology/topology.ts";
import type { OriginId } from "../../../../mailbox/origin-id.ts";

/** A message that has waited for its sector to start. `createdMs` is by this node's clock. */
export interface WaitingMessage {
  readonly createdMs: number;
  readonly target: number;
  readonly isDurable: boolean;
  originId(): OriginId;
  deliver(): void;
}

/**
 * Restores the order of each sender's messages to each fixed agent, in place.
 *
 * Durable messages follow their sector through a journal or its last node, while their senders resend the others. Times that
 * were converted along different ways are too inexact to merge the two, so the sender's own times and numbers decide. Copies
 * of one message keep their order.
 */
export function restoreSendOrder(topology: Topology, messages: WaitingMessage[]): void {
  const durableTo = new Set(messages.filter((each) => each.isDurable).map((each) => each.target));
  /** By sender and target. */
  const channels = new Map<number, { at: number; id: OriginId; message: WaitingMessage }[]>();
  for (const [at, message] of messages.entries()) {
    const { target } = message;
    if (!durableTo.has(target) || !isFixedRow(topology, target)) continue;
    const id = message.originId();
    getOrCreate(channels, id[0] * topology.rows + target, Array).push({ at, id, message });
  }
  for (const channel of channels.values()) {
    if (channel.every(({ message }) => message.isDurable === channel[0].message.isDurable))
      continue;
    const sorted = channel.toSorted(({ id: a }, { id: b }) => a[2] - b[2] || a[1] - b[1]);
    for (const [i, { at }] of channel.entries()) messages[at] = sorted[i].message;
  }
}
