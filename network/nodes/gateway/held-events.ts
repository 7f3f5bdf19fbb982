import type { Scheduler } from "../../../platform/scheduler.ts";
import { NameMap } from "../../../storage/journal/name-map.ts";

/** Polling interval while events wait, ms. */
const POLL_MS = 20;

/** Maximum encoded bytes of the events that wait for the shared store. */
export const MAX_HELD_EVENT_BYTES: number = 64 * 1024 * 1024;

/**
 * What becomes of an event. It is `confirmed` if a takeover would keep the changes that it may show, and `void` if another
 * node has taken over its sector from a copy without the event. It is `unconfirmed` if it cannot wait for either: at the
 * limit, or at a stop.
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

/** An event's name in the journal. The origin is 0 if the journal does not have the event. */
export interface EventName {
  readonly origin: number;
  readonly sequence: number;
}

/** The `agent` of an event that an earlier process has left in the journal. Any takeover has all of that process's sectors. */
const EARLIER_PROCESS = -1;

interface Held {
  readonly agent: number;
  readonly name: EventName;
  readonly bytes: number;
  readonly settle: (fate: EventFate) => void;
  /** Whether another node continues its agent. That stays so if the sector returns. */
  isLost: boolean;
}

/**
 * Keeps the events of fixed agents, in order, while the shared store lacks a part of this node's journal. A node that is
 * cut off keeps running its sectors, but the others take them over as the journal's copy has them. An event is journaled
 * with the changes that it shows, so those have survived exactly if the copy has the event.
 */
export class HeldEvents {
  readonly #ports: HeldEventsPorts;
  #held: Held[] = [];
  #bytes = 0;
  /** The events in the copy that other nodes may have continued from. Kept until this node has a whole copy again. */
  #copied: NameMap<true> | undefined;
  /** Undefined until the node begins to join. No timer runs before that, because a start that fails so early has no stop. */
  #knowsTakeovers: (() => boolean) | undefined;
  #isPolling = false;

  constructor(ports: HeldEventsPorts) {
    this.#ports = ports;
  }

  /** Call when the node begins to join. `knowsTakeovers` says whether it has learned if others continue its earlier process. */
  begin(knowsTakeovers: () => boolean): void {
    this.#knowsTakeovers = knowsTakeovers;
    this.#pollLater();
  }

  /** Whether an event of `agent` may go to the listeners now. Otherwise pass it to {@link hold}. */
  admits(agent: number): boolean {
    return this.#held.length === 0 && !this.#ports.mustWait() && !this.#ports.isLost(agent);
  }

  /** Calls `settle` once, when the fate of an event of `bytes` encoded bytes is known. */
  hold(agent: number, name: EventName, bytes: number, settle: Held["settle"]): void {
    this.#add({ agent, name, bytes, settle, isLost: false });
  }

  /** Like {@link hold}, for an event that the journal had at this node's start. Those do not count towards the limit. */
  holdStored(name: EventName, settle: Held["settle"]): void {
    this.hold(EARLIER_PROCESS, name, 0, settle);
  }

  /** Call when a sector has been lost, before it can return to this node. */
  onSectorLost(): void {
    for (const held of this.#takeAll()) this.#add(held);
  }

  /** Call when the journal's copy has been ended, with the events that it has. The first end counts until the copy is whole. */
  onCopyEnded(events: Iterable<EventName>): void {
    if (this.#copied !== undefined) return;
    this.#copied = new NameMap();
    for (const { origin, sequence } of events) this.#copied.set(origin, sequence, true);
    for (const held of this.#takeAll()) this.#add(held);
  }

  /** Settles all events, because the copy is whole or the mesh stops. */
  flush(): void {
    const mustWait = this.#mustWait();
    const hasEnded = this.#copied !== undefined;
    this.#copied = undefined;
    for (const { isLost, settle } of this.#takeAll()) {
      if (isLost && hasEnded) settle("confirmed");
      else if (mustWait) settle("unconfirmed");
      else settle(isLost ? "void" : "confirmed");
    }
  }

  #add(held: Held): void {
    const { agent, name, bytes, settle } = held;
    const copied = this.#copied;
    held.isLost ||= agent === EARLIER_PROCESS ? copied !== undefined : this.#ports.isLost(agent);
    // At once, so that the journal has ended the event before its next copy begins.
    if (held.isLost && copied && !copied.get(name.origin, name.sequence)) settle("void");
    else if (this.#bytes + bytes > MAX_HELD_EVENT_BYTES) settle("unconfirmed");
    else {
      this.#held.push(held);
      this.#bytes += bytes;
      this.#pollLater();
    }
  }

  #mustWait(): boolean {
    const hasStored = this.#held[0]?.agent === EARLIER_PROCESS;
    return this.#ports.mustWait() || (hasStored && this.#knowsTakeovers?.() !== true);
  }

  #takeAll(): readonly Held[] {
    const all = this.#held;
    this.#held = [];
    this.#bytes = 0;
    return all;
  }

  #pollLater(): void {
    if (this.#isPolling || this.#held.length === 0 || this.#knowsTakeovers === undefined) return;
    this.#isPolling = true;
    this.#ports.later(POLL_MS, () => {
      this.#isPolling = false;
      if (!this.#mustWait()) this.flush();
      else this.#pollLater();
    });
  }
}
