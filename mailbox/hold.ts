/**
 * A tell or event of an act that ran ahead of its T waits at its receiver's thread until T. Its frame's `hash` is a hold:
 * T in eighths of a ms of the mesh clock, modulo 2^31, with the sign bit set. So a hold is negative, and never looks like an
 * ask's edge. A tell also has the flag HELD.
 */

import { FrameFlag, FrameKind, frameType } from "./frame.ts";

const HELD_TELL = frameType(FrameKind.TELL, 0, FrameFlag.HELD);
const KIND_AND_HELD = frameType(0xff, 0, FrameFlag.HELD);

/** Whether a header's type word is that of a tell with a hold. */
export function isHeld(type: number): boolean {
  return (type & KIND_AND_HELD) === HELD_TELL;
}

/** The longest time by which acts may run ahead of T, ms. */
export const MAX_AHEAD_MS = 5000;
/** The `hash` of an effect that is delivered at once. */
export const NO_HOLD = 0;

const TICKS_PER_MS = 8;
const SIGN = 1 << 31;

/** The hold that ends at `atMs` of the mesh clock, or up to an eighth of a ms later. */
export function holdUntil(atMs: number): number {
  return Math.ceil(atMs * TICKS_PER_MS) | SIGN;
}

/**
 * When a hold ends, ms of the mesh clock. `nowMs` is any time since the hold was made. A hold that seems to last too long is
 * so old that its ticks have wrapped, and has ended.
 */
export function endOfHold(hold: number, nowMs: number): number {
  const nowTicks = Math.floor(nowMs * TICKS_PER_MS);
  const ticksLeft = ((hold - nowTicks) << 1) >> 1;
  return ticksLeft > 2 * MAX_AHEAD_MS * TICKS_PER_MS
    ? nowMs
    : (nowTicks + ticksLeft) / TICKS_PER_MS;
}
