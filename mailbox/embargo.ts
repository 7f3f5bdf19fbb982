/**
 * A tell or event of an act that ran ahead of its T waits at its receiver's thread until T. Its frame's `hash` is an embargo:
 * T in eighths of a ms of the mesh clock, modulo 2^31, with the sign bit set. So an embargo is negative, and never looks like an
 * ask's edge. A tell also has the flag EMBARGOED.
 */

import { FrameFlag, FrameKind, frameType } from "./frame.ts";

const EMBARGOED_TELL = frameType(FrameKind.TELL, 0, FrameFlag.EMBARGOED);
const KIND_AND_EMBARGO = frameType(0xff, 0, FrameFlag.EMBARGOED);

/** Whether a header's type word is that of a tell with an embargo. */
export function isEmbargoed(type: number): boolean {
  return (type & KIND_AND_EMBARGO) === EMBARGOED_TELL;
}

/** The longest time by which acts may run ahead of T, ms. */
export const MAX_AHEAD_MS = 5000;
/** The `hash` of an effect that is delivered at once. */
export const NO_EMBARGO = 0;

const TICKS_PER_MS = 8;
const SIGN = 1 << 31;

/** The embargo that ends at `atMs` of the mesh clock, or up to an eighth of a ms later. */
export function embargoUntil(atMs: number): number {
  return Math.ceil(atMs * TICKS_PER_MS) | SIGN;
}

/**
 * When an embargo ends, ms of the mesh clock. `nowMs` is any time since the embargo was made. An embargo that seems to last too long is
 * so old that its ticks have wrapped, and has ended.
 */
export function endOfEmbargo(embargo: number, nowMs: number): number {
  const nowTicks = Math.floor(nowMs * TICKS_PER_MS);
  const ticksLeft = ((embargo - nowTicks) << 1) >> 1;
  return ticksLeft > 2 * MAX_AHEAD_MS * TICKS_PER_MS
    ? nowMs
    : (nowTicks + ticksLeft) / TICKS_PER_MS;
}
