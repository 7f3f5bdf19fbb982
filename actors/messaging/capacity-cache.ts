import type { Registry } from "../../coordination/registry.ts";
import { boundsAcrossNodes, hasRoom, type MailboxBounds } from "../../mailbox/overflow.ts";
import type { DeferredLoad } from "./deferred-sends.ts";

/** One reading of a mailbox is reused for at most this many messages, and this share of its free capacity. */
const TRUSTED_MESSAGES = 32;
const TRUSTED_SHARE = 1 / 16;

/** The agents' placement and queue sizes, and the thread that asks. */
export interface Mailboxes {
  readonly thread: number;
  readonly placement: Readonly<Uint8Array>;
  readonly registry: Pick<Registry, "queueDepth" | "queueBytes">;
}

/**
 * Checks mailbox capacity at the sender. Another thread writes its mailboxes' depth and bytes for every message, so
 * each read moves a cache line between cores. A reading that found much free capacity is therefore reused for a few
 * messages to the same mailbox within the cycle.
 */
export class CapacityCache {
  readonly #bounds: MailboxBounds;
  /** Limits for agents that are placed on main, which are those of other nodes. */
  readonly #boundsOnMain: MailboxBounds;
  readonly #thread: number;
  readonly #placement: Readonly<Uint8Array>;
  readonly #depth: Int32Array;
  readonly #heldBytes: Int32Array;
  #target = -1;
  #cycle = -1;
  #messages = 0;
  #bytes = 0;

  constructor(bounds: MailboxBounds, { thread, placement, registry }: Mailboxes) {
    this.#bounds = bounds;
    this.#boundsOnMain = boundsAcrossNodes(bounds);
    this.#thread = thread;
    this.#placement = placement;
    this.#depth = registry.queueDepth;
    this.#heldBytes = registry.queueBytes;
  }

  /** True when `target` can take a message of `bytes`, or could a few messages ago in this `cycle`. */
  has(target: number, bytes: number, cycle: number): boolean {
    if (this.#placement[target] === this.#thread)
      return hasRoom(this.#boundsOf(target), this.#depth[target], this.#heldBytes[target], bytes);
    if (target === this.#target && cycle === this.#cycle && this.#messages > 0) {
      this.#messages--;
      this.#bytes -= bytes;
      if (this.#bytes >= 0) return true;
    }
    return this.#look(target, bytes, cycle);
  }

  /** Like {@link has}, without the cache, and counting `ahead` as already queued. */
  hasBehind(target: number, bytes: number, ahead: Readonly<DeferredLoad>): boolean {
    const depth = this.#depth[target] + ahead.messages;
    return hasRoom(this.#boundsOf(target), depth, this.#heldBytes[target] + ahead.bytes, bytes);
  }

  #boundsOf(target: number): MailboxBounds {
    return this.#placement[target] === 0 ? this.#boundsOnMain : this.#bounds;
  }

  #look(target: number, bytes: number, cycle: number): boolean {
    const bounds = this.#boundsOf(target);
    const depth = this.#depth[target];
    const held = this.#heldBytes[target];
    if (!hasRoom(bounds, depth, held, bytes)) {
      this.#target = -1;
      return false;
    }
    this.#target = target;
    this.#cycle = cycle;
    this.#messages = Math.min(TRUSTED_MESSAGES, (bounds.maxMessages - depth) * TRUSTED_SHARE) | 0;
    this.#bytes = ((bounds.maxBytes - held) * TRUSTED_SHARE) | 0;
    return true;
  }
}
