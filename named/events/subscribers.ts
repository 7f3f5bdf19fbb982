import type { EventPlace } from "../../api/named/call.ts";
import { encodeValue } from "../../api/protocol/json-values.ts";
import { attempt } from "../../coordination/primitives/values.ts";
import { MAX_DEPTH } from "../../mailbox/values/value-modes.ts";
import { hasUser } from "../users.ts";
import type { EventNotice, Notice, Posted } from "./notices.ts";

/** The table that has the subscribers by id. */
export const SUBSCRIBER_TABLE = "#subscribers";

/** A subscription as its agent stores it. */
export interface Subscriber {
  readonly id: string;
  readonly user?: unknown;
  readonly isAnonymous?: true | undefined;
  readonly hub: string;
  /** The agent's position when it began. */
  readonly since: number;
}

/** The subscriptions of one user. */
interface SubscribedUser {
  readonly user: unknown;
  readonly ids: Set<string>;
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
  /** The subscriptions that the kind's `allow` has ended, until their hubs unsubscribe them. */
  readonly revoked: Set<string> = new Set();
  /** The serial of the latest volatile event; 0 if there has been none since the load. */
  serial = 0;
  /** The revision up to which only its subscribers have stored the agent: see `bare-agents.ts`. */
  bareAt: number | undefined;
  #byUser: Map<string, SubscribedUser> | undefined;

  /** The latest events, if there are subscribers. */
  get place(): EventPlace | undefined {
    return this.placeAfter({});
  }

  /** The same once a transaction has committed. */
  placeAfter({
    events,
    volatile,
  }: {
    readonly events?: EventChanges | undefined;
    readonly volatile?: VolatileEvents | undefined;
  }): EventPlace | undefined {
    const position =
      events?.events.at(-1)?.position ?? (this.byId.size > 0 ? this.position : undefined);
    const serial = volatile?.events.at(-1)?.serial ?? this.serial;
    if (position === undefined) return undefined;
    return serial === 0 ? { position } : { position, serial };
  }

  /** The users of the subscriptions that are not revoked. Only a kind with `allow` pays for this grouping. */
  get users(): Iterable<SubscribedUser> {
    if (this.#byUser === undefined) {
      this.#byUser = new Map();
      for (const subscriber of this.byId.values()) this.#group(subscriber, true);
    }
    return this.#byUser.values();
  }

  revoke(id: string): void {
    const subscriber = this.byId.get(id);
    if (subscriber === undefined) return;
    this.#group(subscriber, false);
    this.revoked.add(id);
  }

  #group(subscriber: Subscriber, isMember: boolean): void {
    if (this.#byUser === undefined || !hasUser(subscriber)) return;
    const { id, user } = subscriber;
    // JSON cannot hold every user, such as one with a cycle.
    const key = attempt(() => encodeValue(user, MAX_DEPTH)) ?? id;
    const group = this.#byUser.get(key) ?? { user, ids: new Set() };
    if (isMember) group.ids.add(id);
    else group.ids.delete(id);
    if (group.ids.size === 0) this.#byUser.delete(key);
    else this.#byUser.set(key, group);
  }

  add(subscriber: Subscriber): void {
    this.remove(subscriber.id);
    this.byId.set(subscriber.id, subscriber);
    this.#group(subscriber, true);
    this.hubs.set(subscriber.hub, (this.hubs.get(subscriber.hub) ?? 0) + 1);
  }

  remove(id: string): void {
    const subscriber = this.byId.get(id);
    if (subscriber === undefined) return;
    const { hub } = subscriber;
    this.#group(subscriber, false);
    this.revoked.delete(id);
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
  events: EventNotice[];
  eventBytes: number;
  /** Events for all, while there is no subscriber. One may come before the action ends. */
  unheard?: EventNotice[];
}

/** The volatile events of one transaction. The `position` of each is the number of its other events before it. */
export interface VolatileEvents {
  readonly events: EventNotice[];
  bytes: number;
}
