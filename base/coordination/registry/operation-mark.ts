/**
 * An agent's status in its most recent operation, as a registry byte, for visualizing operations in progress. Counts
 * come from sector reports; these bytes show what a report would say now.
 *
 *   bit 7            3            0
 *       ├ operation ─┼ mark ──────┤   `operation`: the low bits of its number, so that an earlier
 *                                     operation's mark is not mistaken for this one's
 */

/** The agent has not been part of any operation yet. */
export const MARK_NONE = 0;
/** The operation is in the agent's mailbox or running: TRANSIT. */
export const MARK_SENT = 1;
/** READY. If the operation has a T, the agent may be waiting for it. */
export const MARK_READY = 2;
/** It has acted at T. */
export const MARK_ACTED = 3;
/** CONFLICT. */
export const MARK_CONFLICT = 4;
/** Its handler failed. */
export const MARK_FAILED = 5;
/** Skipped, because it could not have been READY by T. */
export const MARK_SKIPPED = 6;
/** Addressed, but its send time has not come yet. */
export const MARK_PLANNED = 7;

/** Code of a mark, 0–7. */
export type OperationMark =
  | typeof MARK_NONE
  | typeof MARK_SENT
  | typeof MARK_READY
  | typeof MARK_ACTED
  | typeof MARK_CONFLICT
  | typeof MARK_FAILED
  | typeof MARK_SKIPPED
  | typeof MARK_PLANNED;

/** The mark occupies this many low bits of the byte. */
const MARK_BITS = 3;

/** Encodes a mark of an operation as a byte. */
export function markByte(operation: number, mark: OperationMark): number {
  return ((operation << MARK_BITS) | mark) & 0xff;
}

/** The mark in a byte, or 0 if the byte belongs to another operation. */
export function markIn(byte: number, operation: number): number {
  const mark = byte & ((1 << MARK_BITS) - 1);
  return ((operation << MARK_BITS) & 0xff) === (byte ^ mark) ? mark : 0;
}
