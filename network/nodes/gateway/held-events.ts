import type { Scheduler } from "../../../platform/scheduler.ts";

/** Polling interval while events wait, ms. */
const POLL_MS = 20;

/** Maximum encoded bytes of the events that wait for the shared store. */
export const MAX_HELD_EVENT_BYTES: number = 64 * 1024 * 1024;

/**
 * What becomes of an event. It is `confirmed` if a takeover would keep the changes that it may show, and `void` if another
 * node has taken over its sector. It is `unconfirmed` if it cannot wait for either: at the limit, or at a stop.
 */
export type EventFate = "confirmed" | "void" | "unconfirmed";

/** What {@link HeldEvents} needs. */
export interface HeldEventsPorts {
  /** Whether the shared store lacks changes that this node's agents may have shown. */
  mustWait(): boolean;
  /** Whether another node has taken over the sector of the agent in this row. */
  isLost(agent: number): boolean;
  readonly later: Scheduler;
}

interface Held {
  readonly agent: number;
  readonly bytes: number;
  readonly settle: (fate: EventFate) => void;
}

/**
 * Keeps the events of fixed agents, in order, while the shared store lacks a part of this node's journal. A node that is
 * cut off keeps running its sectors, but that work is void if the others take them over.
 */
export class HeldEvents {
  readonly #ports: HeldEventsPorts;
  #held: Held[] = [];
  #bytes = 0;
  #isPolling = false;

  constructor(ports: HeldEventsPorts) {
    this.#ports = ports;
  }

  /** Whether an event of `agent` may go to the listeners now. Otherwise pass it to {@link hold}. */
  admits(agent: number): boolean {
    return this.#held.length === 0 && !this.#ports.mustWait() && !this.#ports.isLost(agent);
  }

  /** Calls `settle` once, when the fate of an event of `bytes` encoded bytes is known. */
  hold(agent: number, bytes: number, settle: Held["settle"]): void {
    if (this.#ports.isLost(agent)) settle("void");
    else if (this.#bytes + bytes > MAX_HELD_EVENT_BYTES) settle("unconfirmed");
    else {
      this.#held.push({ agent, bytes, settle });
      this.#bytes += bytes;
      this.#pollLater();
    }
  }

  /** Call when a sector has been lost, before it can return to this node. */
  dropLost(): void {
    for (const held of this.#takeAll()) this.hold(held.agent, held.bytes, held.settle);
  }

  /** Settles all events, because the mesh stops. */
  flush(): void {
    const fate = this.#ports.mustWait() ? "unconfirmed" : "confirmed";
    for (const { settle } of this.#takeAll()) settle(fate);
  }

  #takeAll(): readonly Held[] {
    const all = this.#held;
    this.#held = [];
    this.#bytes = 0;
    return all;
  }

  #pollLater(): void {
    if (this.#isPolling) return;
    this.#isPolling = true;
    this.#ports.later(POLL_MS, () => {
      this.#isPolling = false;
      if (!this.#ports.mustWait()) this.flush();
      else if (this.#held.length > 0) this.#pollLater();
    });
  }
}
