import type { MeshEvents } from "../../../../base/api/mesh/mesh-events.ts";

/** Maximum events kept for other nodes. A node that is further behind misses some. */
const KEPT = 200;

/** An event name with its detail. */
export type ForwardedEvent = {
  readonly [E in keyof MeshEvents]: readonly [event: E, detail: MeshEvents[E]];
}[keyof MeshEvents];

/** This node's recent events, for gossip to other nodes. */
export class RecentNodeEvents {
  #events: ForwardedEvent[] = [];
  /** Total number of events ever added. */
  count = 0;

  add(event: ForwardedEvent): void {
    this.count++;
    this.#events.push(event);
    if (this.#events.length > KEPT) this.#events = this.#events.slice(-KEPT / 2);
  }

  /** The events after the first `count`. */
  since(count: number): readonly ForwardedEvent[] {
    return this.count === count ? [] : this.#events.slice(count - this.count);
  }
}
