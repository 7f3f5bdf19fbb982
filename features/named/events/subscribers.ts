import type { EventPlace } from "../../../base/api/named/call.ts";
import { encodeValue } from "../../../base/api/protocol/json-values.ts";
import { attempt } from "../../../base/coordination/primitives/values.ts";
import { MAX_DEPTH } from "../../../mailbox/values/max-depth.ts";
import { hasUser } from "../users.ts";
import type { EventNotice, Notice, Posted } from "./notices.ts";

/** The agent's internal table that stores its subscribers by id. */
export const SUBSCRIBER_TABLE = "#subscribers";

/** A subscription as its agent stores it. */
export interface Subscriber {
  readonly id: string;
  readonly user?: unknown;
  readonly isAnonymous?: true | undefined;
  readonly hub: string;
  /** The position (sequence number) of the agent's latest event when the subscription began. */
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
  /** The number of subscriptions at each hub. A hub is a node's main thread, where subscribers listen. */
  readonly hubs: Map<string, number> = new Map();
  /** The position of the latest event. */
  position = 0;
  /** The notices of a commit, which wait here until the commit's snapshot has been taken. */
  unsent: Posted[] = [];
  /** The ids of subscriptions that the kind's `allow` has ended. They stay here until their hubs unsubscribe them. */
  readonly revoked: Set<string> = new Set();
  /** The serial number of the latest volatile event; 0 if there has been none since the agent was loaded. */
  serial = 0;
  /**
   * The revision at which the agent is stored only because it has subscribers, and no call has created it: see
   * `bare-agents.ts`.
   */
  bareAt: number | undefined;
  #byUser: Map<string, SubscribedUser> | undefined;

  /** The position and serial number of the latest events; undefined if there are no subscribers. */
  get place(): EventPlace | undefined {
    return this.placeAfter({});
  }

  /** What {@link place} will be once a transaction with these events has committed. */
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

  /**
   * The subscriptions that are not revoked, grouped by user. The grouping is built on first use, which only a kind with
   * `allow` makes.
   */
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
    // A user that cannot be encoded, such as one with a cycle, gets a separate group under the subscription's id.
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

/** The changes that one transaction makes to {@link Subscribers} when it commits. */
export interface EventChanges {
  /**
   * The position of the transaction's last event. The caller gets its result only after its hub has the events up to
   * here.
   */
  position: number;
  joining?: Subscriber;
  leaving?: Subscriber;
  /** Notices that each go to one hub only. They are sent before the events. */
  readonly notices: [hub: string, notice: Notice][];
  events: EventNotice[];
  eventBytes: number;
  /**
   * Events emitted while the agent has no subscriber. They are kept because a subscriber may join before the action
   * ends.
   */
  unheard?: EventNotice[];
}

/**
 * The volatile events of one transaction. The `position` of each counts the transaction's non-volatile events before
 * it.
 */
export interface VolatileEvents {
  readonly events: EventNotice[];
  bytes: number;
}
