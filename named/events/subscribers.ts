import type { EventNotice, Notice, Posted } from "./notices.ts";

/** A subscription as its agent stores it. */
export interface Subscriber {
  readonly id: string;
  readonly user: unknown;
  readonly hub: string;
  /** The agent's position when it began. */
  readonly since: number;
}

/** The committed subscriptions of a loaded agent: a copy in memory of its table. */
export class Subscribers {
  readonly byId: Map<string, Subscriber> = new Map();
  /** The number of subscriptions at each hub. */
  readonly hubs: Map<string, number> = new Map();
  /** The position of the latest event. */
  position = 0;
  /** The notices of a commit, until its snapshot is taken. */
  unsent: Posted[] = [];

  add(subscriber: Subscriber): void {
    this.remove(subscriber.id);
    this.byId.set(subscriber.id, subscriber);
    this.hubs.set(subscriber.hub, (this.hubs.get(subscriber.hub) ?? 0) + 1);
  }

  remove(id: string): void {
    const hub = this.byId.get(id)?.hub;
    if (hub === undefined) return;
    this.byId.delete(id);
    const left = (this.hubs.get(hub) as number) - 1;
    if (left === 0) this.hubs.delete(hub);
    else this.hubs.set(hub, left);
  }
}

/** What one transaction does to {@link Subscribers}. */
export interface EventChanges {
  /** Callers wait until their hub has the events up to here. */
  position: number;
  joining?: Subscriber;
  leaving?: Subscriber;
  /** For single hubs. They precede the events. */
  readonly notices: [hub: string, notice: Notice][];
  readonly events: EventNotice[];
  eventBytes: number;
  /** Events for all, while there is no subscriber. One may come before the action ends. */
  unheard?: EventNotice[];
}
