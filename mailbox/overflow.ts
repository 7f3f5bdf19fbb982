/** What happens to a message when the target's mailbox is full. */
export type OverflowPolicy = "block" | "drop-oldest" | "drop-newest" | "reject";

/** Limits of one agent's mailbox, and the overflow policy for each priority 0…3. */
export interface MailboxBounds {
  readonly maxMessages: number;
  readonly maxBytes: number;
  readonly overflow: readonly [OverflowPolicy, OverflowPolicy, OverflowPolicy, OverflowPolicy];
}

/** The default limits. Critical messages (priority 3) are never dropped on overflow. */
export const DEFAULT_BOUNDS: MailboxBounds = Object.freeze({
  maxMessages: 1024,
  maxBytes: 1024 * 1024,
  overflow: Object.freeze(["drop-oldest", "block", "block", "block"]) as MailboxBounds["overflow"],
});

/** True if a mailbox of this depth and size can take `bytes` more. An empty mailbox always can. */
export function hasRoom(
  bounds: MailboxBounds,
  depth: number,
  heldBytes: number,
  bytes: number,
): boolean {
  return depth === 0 || (depth < bounds.maxMessages && heldBytes + bytes <= bounds.maxBytes);
}

/** Factor on the limits for a remote agent, since most unacknowledged messages or their acks are in transit. */
const ON_THE_WAY = 8;

/** Limits on the unacknowledged messages to an agent on another node. */
export function boundsAcrossNodes(bounds: MailboxBounds): MailboxBounds {
  const { maxMessages, maxBytes } = bounds;
  return { ...bounds, maxMessages: maxMessages * ON_THE_WAY, maxBytes: maxBytes * ON_THE_WAY };
}
