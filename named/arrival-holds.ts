import type { ThreadView } from "../actors/thread/memory.ts";
import { sectorOf } from "../coordination/topology/topology.ts";
import * as Frame from "../mailbox/frame-fields.ts";
import { SLOT_FRAME } from "../mailbox/layout.ts";

interface Hold {
  /** When the sector became reachable on this node, ms. */
  readonly sinceMs: number;
  readonly slots: number[];
}

/**
 * Holds back the new calls of a sector that has just come from another node. Main is still delivering the calls that
 * have waited for the sector, and a new one would overtake them.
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
    this.#holds.set(sector, { sinceMs, slots: [] });
  }

  /** Keeps the call in `slot` if its sector is held and the call has not waited for it. */
  keep(slot: number): boolean {
    const { custody, topology } = this.#view;
    const hold = this.#holds.get(sectorOf(topology, custody.targetOf(slot)));
    if (hold === undefined) return false;
    const isOld = Frame.createdMs(custody.doubles, slot + SLOT_FRAME) <= hold.sinceMs;
    if (isOld && custody.senderThreadOf(slot) === 0) return false;
    hold.slots.push(slot);
    return true;
  }

  /** Ends a sector's hold, if it has one, and returns its calls in the order of their arrival. */
  end(sector: number): number[] {
    const slots = this.#holds.get(sector)?.slots ?? [];
    this.#holds.delete(sector);
    return slots;
  }
}
