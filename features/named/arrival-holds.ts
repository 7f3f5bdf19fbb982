import { HOLD_ALL_CALLS } from "../../actors/thread/control-requests.ts";
import type { ThreadView } from "../../actors/thread/memory.ts";
import { sectorOf } from "../../base/coordination/topology/topology.ts";
import * as Frame from "../../mailbox/frame-fields.ts";
import { SLOT_FRAME } from "../../mailbox/layout.ts";
import type { MessageEntry } from "../../mailbox/overflow-store.ts";
import { broughtSendsAt } from "../../mailbox/sent-digests.ts";

/** A held call. One that is in the overflow comes with its agent's name. */
export interface HeldCall {
  readonly entry: MessageEntry;
  readonly createdMs: number;
  readonly name?: string;
}

interface Hold {
  /** When the sector became reachable on this node, ms, or {@link HOLD_ALL_CALLS}. */
  readonly sinceMs: number;
  readonly calls: HeldCall[];
}

/**
 * Holds back the new calls of a sector that has just come from another node. Main is still delivering the calls that
 * have waited for the sector, and a new one would overtake them.
 *
 * If a node could not send all its waiting calls before the start, they arrive among newer ones. Then every call is
 * held, and they run in the order in which they were made.
 */
export class ArrivalHolds {
  readonly #view: ThreadView;
  readonly #holds = new Map<number, Hold>();

  constructor(view: ThreadView) {
    this.#view = view;
  }

  get isEmpty(): boolean {
    return this.#holds.size === 0;
  }

  /** `sinceMs` is when the sector became reachable on this node. */
  begin(sector: number, sinceMs: number): void {
    this.#holds.set(sector, { sinceMs, calls: [] });
  }

  /** The queue that the call in `slot` must join, if its sector is held and the call has not waited for it. */
  queueOf(slot: number): HeldCall[] | undefined {
    const { custody, topology } = this.#view;
    const hold = this.#holds.get(sectorOf(topology, custody.targetOf(slot)));
    if (hold === undefined) return undefined;
    // A call whose turn the move has interrupted was first in its mailbox.
    if (broughtSendsAt(custody, slot + SLOT_FRAME).length > 0) return undefined;
    const isOld = Frame.createdMs(custody.doubles, slot + SLOT_FRAME) <= hold.sinceMs;
    return isOld && custody.senderThreadOf(slot) === 0 ? undefined : hold.calls;
  }

  /** Ends a sector's hold, if it has one, and returns its calls in the order in which they are to run. */
  end(sector: number): HeldCall[] {
    const { calls = [], sinceMs } = this.#holds.get(sector) ?? {};
    this.#holds.delete(sector);
    return sinceMs === HOLD_ALL_CALLS ? calls.sort((a, b) => a.createdMs - b.createdMs) : calls;
  }
}
