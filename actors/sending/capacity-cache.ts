import type { Registry } from "../../base/coordination/registry/registry.ts";
import { boundsAcrossNodes, hasRoom, type MailboxBounds } from "../../mailbox/overflow.ts";
import type { OverflowGauge } from "../../mailbox/overflow-memory.ts";
import type { StagedLoad } from "./staged-effects.ts";

/** One reading of a mailbox is reused for at most this many messages, and this share of its free capacity. */
const TRUSTED_MESSAGES = 32;
const TRUSTED_SHARE = 1 / 16;

/** The share of the overflow's limit from which the backlog of all mailboxes together is large. */
export const LARGE_BACKLOG: number = 1 / 4;
/** While it is not, the overflow is read again when sends have this many bytes, or this share of its limit. */
const UNREAD_BYTES = 64 * 1024;
const UNREAD_SHARE = 1 / 64;

/** Readings are kept in a direct-mapped table. An entry is four words: its key, and what is left of its credit. */
const ENTRIES = 256;
const ENTRY_WORDS = 4;
const TARGET = 0;
const PERIOD = 1;
const MESSAGES = 2;
const BYTES = 3;

/** The agents' placement and queue sizes, and the thread that asks. */
export interface Mailboxes {
  readonly thread: number;
  readonly placement: Readonly<Uint8Array>;
  readonly registry: Pick<Registry, "queueDepth" | "queueBytes" | "currentSinceMs">;
  readonly gauge: Pick<OverflowGauge, "crowdedOut" | "fill" | "limitBytes">;
}

/**
 * Checks mailbox capacity at the sender. Another thread writes its mailboxes' depth and bytes for every message, so
 * each read moves a cache line between cores. A reading that found much free capacity is therefore reused for a few
 * messages to the same mailbox within a short period.
 *
 * Thousands of mailboxes can fill the overflow before one of them is full. So while the whole backlog is large, no agent has
 * capacity for a message that would have to wait. That only paces the sender: policies apply to a mailbox that {@link isFull}.
 */
export class CapacityCache {
  readonly #bounds: MailboxBounds;
  /** Limits for agents that are placed on main, which are those of other nodes. */
  readonly #boundsOnMain: MailboxBounds;
  readonly #ownBounds: MailboxBounds;
  readonly #thread: number;
  readonly #placement: Readonly<Uint8Array>;
  readonly #depth: Int32Array;
  readonly #heldBytes: Int32Array;
  readonly #readings = new Int32Array(ENTRIES * ENTRY_WORDS);
  readonly #currentSinceMs: Float64Array;
  readonly #gauge: Mailboxes["gauge"];
  /** Bytes that may be sent before the overflow is read again. */
  #unreadBytes = 0;

  constructor(bounds: MailboxBounds, { thread, placement, registry, gauge }: Mailboxes) {
    this.#gauge = gauge;
    this.#currentSinceMs = registry.currentSinceMs;
    this.#bounds = bounds;
    this.#boundsOnMain = boundsAcrossNodes(bounds);
    this.#ownBounds = thread === 0 ? this.#boundsOnMain : bounds;
    this.#thread = thread;
    this.#placement = placement;
    this.#depth = registry.queueDepth;
    this.#heldBytes = registry.queueBytes;
  }

  /** True when `target` can take a message of `bytes`, or could a few messages ago in this `period`, a 32-bit number. */
  has(target: number, bytes: number, period: number): boolean {
    this.#unreadBytes -= bytes;
    if (this.#unreadBytes < 0 && this.#addsToLargeBacklog(target)) return false;
    return this.#placement[target] === this.#thread
      ? hasRoom(this.#ownBounds, this.#depth[target], this.#heldBytes[target], bytes)
      : this.#hasElsewhere(target, bytes, period);
  }

  #addsToLargeBacklog(target: number): boolean {
    const { fill, limitBytes } = this.#gauge;
    const isLarge = fill >= LARGE_BACKLOG;
    this.#unreadBytes = isLarge ? 0 : Math.min(UNREAD_BYTES, limitBytes * UNREAD_SHARE) | 0;
    if (!isLarge) return false;
    if (this.#depth[target] > 0 || this.#currentSinceMs[target] > 0) return true;
    // Even an idle agent's message waits if its worker has no space for more turns.
    const last = this.#gauge.crowdedOut(this.#placement[target]);
    return last >= 0 && this.#depth[last] > 0;
  }

  #hasElsewhere(target: number, bytes: number, period: number): boolean {
    const readings = this.#readings;
    const at = entryOf(target);
    readings[at + BYTES] -= bytes;
    const isCovered =
      readings[at + TARGET] === target &&
      readings[at + PERIOD] === period &&
      readings[at + BYTES] >= 0 &&
      readings[at + MESSAGES]-- > 0;
    return isCovered || this.#refresh(target, bytes, period);
  }

  /** Like {@link has}, counting `ahead` as already queued. */
  hasBehind(target: number, bytes: number, period: number, ahead?: Readonly<StagedLoad>): boolean {
    if (ahead === undefined) return this.has(target, bytes, period);
    this.#unreadBytes -= bytes;
    if (this.#unreadBytes < 0 && this.#addsToLargeBacklog(target)) return false;
    return !this.isFull(target, bytes, ahead);
  }

  /** Whether a message of `bytes` would exceed the limits of the target's own mailbox, with `ahead` already queued. */
  isFull(target: number, bytes: number, ahead?: Readonly<StagedLoad>): boolean {
    const depth = this.#depth[target] + (ahead?.messages ?? 0);
    const held = this.#heldBytes[target] + (ahead?.bytes ?? 0);
    return !hasRoom(this.#boundsOf(target), depth, held, bytes);
  }

  #boundsOf(target: number): MailboxBounds {
    return this.#placement[target] === 0 ? this.#boundsOnMain : this.#bounds;
  }

  #refresh(target: number, bytes: number, period: number): boolean {
    const bounds = this.#boundsOf(target);
    const depth = this.#depth[target];
    const held = this.#heldBytes[target];
    const isFree = hasRoom(bounds, depth, held, bytes);
    const messages = Math.min(TRUSTED_MESSAGES, (bounds.maxMessages - depth) * TRUSTED_SHARE);
    const readings = this.#readings;
    const at = entryOf(target);
    readings[at + TARGET] = target;
    readings[at + PERIOD] = period;
    readings[at + MESSAGES] = isFree ? messages : 0;
    readings[at + BYTES] = (bounds.maxBytes - held) * TRUSTED_SHARE;
    return isFree;
  }
}

function entryOf(target: number): number {
  return (target & (ENTRIES - 1)) * ENTRY_WORDS;
}
