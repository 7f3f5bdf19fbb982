/**
 * The acts that devices have been told to do at T. A device acts by its own clock, so a freeze has to withdraw them. Main
 * does that, because a frozen worker sends nothing and a hung one cannot.
 *
 * A device remembers a cancelled message that it has prepared, and would never act on it. So the act is postponed
 * instead, until after its message has expired. After the thaw, the worker sends the message again with its real times.
 */
import type { Clock } from "../../../../base/api/actor/ports.ts";
import type { Delivery } from "../../../../base/api/named/devices.ts";
import type { Link } from "./link.ts";

/** How long a device keeps a withdrawn message, for a thaw or a `resume`, ms. */
const POSTPONED_MS = 86_400_000;
/** The id of no message. Its cancellation follows a postponement, so that its confirmation confirms that too. */
const RECEIPT = "withdrawn:";

/** One message that one device has yet to act on. */
interface PlannedAct {
  readonly link: Link;
  readonly delivery: Delivery;
  isWithdrawn: boolean;
  /** The device has confirmed the withdrawal before T. */
  isStopped: boolean;
}

/** The devices that have one message. */
interface Operation {
  /** By the agent's name. */
  readonly acts: Map<string, PlannedAct>;
  /** When the last device drops it, ms. */
  keptUntilMs: number;
}

/** Passes the workers' messages on to the devices, and withdraws those with a T while their agents are frozen. */
export class PlannedActs {
  readonly #clock: Clock;
  /** By message id. */
  readonly #operations = new Map<string, Operation>();
  #isFrozen: (name: string) => boolean = () => false;
  /** The acts that the latest {@link follow} has found frozen. */
  #frozen: PlannedAct[] = [];

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Sends a message, or with an id its cancellation. */
  send(link: Link, message: Delivery | string): void {
    // The end of an operation that timed out while frozen. The device would refuse a `resume` after a cancellation.
    if (typeof message === "string" && this.#hasExpiredWithdrawn(link, message)) return;
    if (typeof message === "string") this.forget(link, message);
    if (typeof message === "string" || !message.act || message.atMs === undefined) {
      link.outbox.send(message);
      return;
    }
    const { id, atMs, untilMs = atMs } = message;
    const operation = this.#operations.get(id) ?? this.#begin(id);
    // A device would remember that the message has expired, and refuse a `resume` of its operation.
    if (operation.acts.get(link.name)?.isWithdrawn && untilMs < this.#clock.nowMs()) return;
    const act = { link, delivery: message, isWithdrawn: false, isStopped: false };
    operation.acts.set(link.name, act);
    operation.keptUntilMs = Math.max(operation.keptUntilMs, untilMs);
    if (this.#isFrozen(link.name)) this.#withdraw(operation, act);
    else link.outbox.send(message);
  }

  /** The device is done with a message. */
  forget({ name }: Link, id: string): void {
    const acts = this.#operations.get(id)?.acts;
    if (acts?.delete(name) === true && acts.size === 0) this.#operations.delete(id);
  }

  /** The device has confirmed a cancellation. */
  confirmed({ name }: Link, id: string): void {
    const act = this.#operations.get(id.replace(RECEIPT, ""))?.acts.get(name);
    if (act?.isWithdrawn && this.#clock.nowMs() < (act.delivery.atMs ?? 0)) act.isStopped = true;
  }

  /** Withdraws the acts of the agents that are frozen now, and has those of the others sent again. */
  follow(isFrozen: (name: string) => boolean): void {
    this.#isFrozen = isFrozen;
    this.#frozen = [];
    const nowMs = this.#clock.nowMs();
    const thawed = new Set<Link>();
    for (const operation of this.#operations.values()) {
      for (const act of operation.acts.values()) {
        if ((act.delivery.untilMs ?? 0) < nowMs) continue;
        if (isFrozen(act.link.name)) {
          this.#frozen.push(act);
          if (!act.isWithdrawn) this.#withdraw(operation, act);
        } else if (act.isWithdrawn) thawed.add(act.link);
      }
    }
    for (const link of thawed) link.resend();
  }

  /** The frozen devices that may act, or have acted, all the same. */
  get unstopped(): number {
    return new Set(this.#frozen.filter(({ isStopped }) => !isStopped).map(({ link }) => link.name))
      .size;
  }

  /** Whether a connected device can still confirm a withdrawal in time. */
  get awaitsConfirmation(): boolean {
    const nowMs = this.#clock.nowMs();
    return this.#frozen.some(
      ({ link, delivery, isStopped }) =>
        !isStopped && !link.isDetached && nowMs < (delivery.atMs ?? 0),
    );
  }

  #hasExpiredWithdrawn({ name }: Link, id: string): boolean {
    const act = this.#operations.get(id)?.acts.get(name);
    return act?.isWithdrawn === true && (act.delivery.untilMs ?? 0) < this.#clock.nowMs();
  }

  #withdraw(operation: Operation, act: PlannedAct): void {
    const { link, delivery } = act;
    const atMs = (delivery.untilMs ?? 0) + POSTPONED_MS;
    operation.keptUntilMs = Math.max(operation.keptUntilMs, atMs);
    act.isWithdrawn = true;
    // The sessions of services and of MQTT run here, and forget a message that is cancelled.
    if (link.kind.http !== undefined || link.kind.mqtt !== undefined) {
      link.outbox.send(delivery.id);
      return;
    }
    const prepares = delivery.prepareAtMs !== undefined && { prepareAtMs: atMs };
    link.outbox.send({ ...delivery, atMs, ...prepares, isShared: false });
    link.outbox.send(RECEIPT + delivery.id);
  }

  #begin(id: string): Operation {
    const nowMs = this.#clock.nowMs();
    for (const [other, { keptUntilMs }] of this.#operations)
      if (keptUntilMs < nowMs) this.#operations.delete(other);
    const operation = { acts: new Map(), keptUntilMs: 0 };
    this.#operations.set(id, operation);
    return operation;
  }
}
