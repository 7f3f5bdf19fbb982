import type { AgentCell } from "../../../actors/cell/cell.ts";
import type { Delivery } from "../../../base/api/named/devices.ts";
import { FrameKind, frameKind } from "../../../mailbox/frame.ts";
import { EMPTY } from "../../../mailbox/mailboxes.ts";
import { isOverflowed, type MessageEntry } from "../../../mailbox/overflow-store.ts";
import { FULL } from "../../../mailbox/ring.ts";
import type { Activation } from "../activation.ts";
import type { NamedThread } from "../thread.ts";
import { isCallOf, slotDelivery } from "./deliveries.ts";
import type { DeviceRows } from "./device-rows.ts";
import type { OpenMessages } from "./open-messages.ts";

/**
 * Maximum number and bytes of one-way calls that a device is sent ahead of their turns. A device's client remembers
 * only 256 ids.
 */
const [MAX_AHEAD, MAX_AHEAD_BYTES] = [96, 256 * 1024];
/**
 * How many mailbox entries of one priority are examined. The margin is for interrupted turns, which return to the
 * front.
 */
const WINDOW = MAX_AHEAD + 32;

/**
 * Cancels messages that were sent ahead but have left the mailbox without a turn, because they were aborted or dropped.
 * Given the `cell` of a waiting turn, also sends the next messages ahead. Returns whether the device still has any that
 * wait for their turns.
 */
export type Lookahead = (activation: Activation, cell: AgentCell | undefined) => boolean;

/**
 * Sends a device the one-way calls that wait behind its agent's turn, so that they share a round trip. They stay in the
 * mailbox, and each still has its turn, which finds the device's report.
 */
export function lookahead(
  thread: NamedThread,
  rows: DeviceRows,
  messages: OpenMessages,
): Lookahead {
  const { mailboxes, inbox } = thread;
  const { overflow, routes } = thread.view;

  /**
   * The first mailbox entries of one priority. Given a `cell`, one-way calls are loaded from the overflow while custody
   * has space.
   */
  function firstEntries(
    row: number,
    priority: number,
    cell: AgentCell | undefined,
  ): MessageEntry[] {
    const entries: MessageEntry[] = [];
    for (let bytes = 0; entries.length < WINDOW;) {
      const entry = mailboxes.popOldest(row, priority);
      if (entry === EMPTY) break;
      bytes += overflow.lengthOf(entry);
      const isWanted = isOverflowed(entry) && bytes <= MAX_AHEAD_BYTES && isTell(entry);
      const isLoaded = isWanted && cell !== undefined && inbox.overflow.mayStay(cell.slot);
      const slot = isLoaded ? inbox.overflow.loadForTurn(row, entry) : FULL;
      entries.push(slot === FULL ? entry : slot);
    }
    for (const entry of entries.toReversed()) {
      const isShared = frameKind(overflow.typeOf(entry)) === FrameKind.OPERATION;
      mailboxes.pushFront(row, priority, entry, isShared ? 0 : overflow.lengthOf(entry));
    }
    return entries;
  }

  function isTell(entry: MessageEntry): boolean {
    return frameKind(overflow.typeOf(entry)) === FrameKind.TELL;
  }

  /** The delivery for a one-way call that may be sent ahead; undefined for a message that must wait for its turn. */
  function oneWayCall(activation: Activation, entry: MessageEntry): Delivery | undefined {
    if (isOverflowed(entry) || !isTell(entry)) return undefined;
    try {
      const payload = thread.payloadReader.decodeSlot(entry);
      if (!isCallOf(payload, activation)) return undefined;
      const delivery = slotDelivery(thread.view, entry, payload, true);
      messages.noteSource(entry);
      const isAlone = delivery.urgent || messages.isAtMostOnce(activation.row, delivery);
      return isAlone ? undefined : delivery;
    } catch {
      // The message cannot be decoded. Its normal turn makes it a dead letter.
      return undefined;
    }
  }

  return function update(activation: Activation, cell: AgentCell | undefined): boolean {
    const { row } = activation;
    const isOpen = cell !== undefined && rows.queues(row) && routes.marks[row] === 0;
    const entries = [3, 2, 1, 0].flatMap((priority) =>
      firstEntries(row, priority, isOpen ? cell : undefined),
    );
    const ranks = new Set(entries.map((entry) => overflow.rankOf(entry)));
    const ahead = messages.aheadOf(row);
    for (const [rank, message] of ahead) {
      if (ranks.has(rank)) continue;
      ahead.delete(rank);
      messages.withdraw(activation, message);
    }
    let bytes = 0;
    for (const entry of isOpen ? entries : []) {
      bytes += overflow.lengthOf(entry);
      if (bytes > MAX_AHEAD_BYTES || ahead.size >= MAX_AHEAD) break;
      const rank = overflow.rankOf(entry);
      const known = ahead.get(rank);
      if (known?.isEnded || known?.connection === rows.connectionOf(row)) continue;
      const delivery = known === undefined ? oneWayCall(activation, entry) : undefined;
      if (delivery === undefined) break;
      const message = messages.add(row, delivery);
      message.rank = rank;
      ahead.set(rank, message);
    }
    return ahead.size > 0;
  };
}
