import type { Delivery, DeviceError, DeviceLink } from "../../../../base/api/named/devices.ts";
import type { DeviceCall } from "../hub/device-calls.ts";
import type { LinkFacts } from "../hub/link.ts";
import { SessionOutbox } from "../hub/session-outbox.ts";
import type { RelayedSession, Uplink } from "./relayed-links.ts";

/** What a routed link asks of its node. */
export interface Router {
  /** Attaches on the node that has the sector now, whose link key is `host`. */
  connect(link: RoutedLink, host: string, session: RelayedSession): Promise<Uplink>;
  readonly call: DeviceCall;
  forget(link: RoutedLink): void;
}

/** Who a routed link is for. */
export interface RoutedFacts extends Pick<LinkFacts, "kind" | "capabilities" | "session"> {
  readonly key: string;
  readonly sector: number;
  /** When the device joined, ms of this node's clock. */
  readonly joinedMs: number;
}

/**
 * A session's link that follows its agent's sector from node to node. Reports that come between two attaches are
 * dropped: the new node sends its open messages again, and the device repeats them.
 */
export class RoutedLink implements DeviceLink {
  readonly facts: RoutedFacts;
  readonly capabilities: readonly string[];
  readonly outbox: SessionOutbox;
  readonly #router: Router;
  /** The link key of the node that it is attached or attaching to. */
  host: string | undefined;
  #uplink: Uplink | undefined;
  /** Stands for the current attach, so that the events of earlier ones are ignored. */
  #attempt: object | undefined;
  #lastHeartbeat: Parameters<DeviceLink["heartbeat"]> | undefined;
  isDetached = false;

  constructor(router: Router, facts: RoutedFacts) {
    this.#router = router;
    this.facts = facts;
    this.capabilities = facts.capabilities;
    this.outbox = new SessionOutbox(facts.session, this);
  }

  /** Leaves its node and attaches on `host`. If that rejects, it is attached nowhere. */
  async moveTo(host: string): Promise<void> {
    this.#leave();
    const attempt = {};
    this.#attempt = attempt;
    this.host = host;
    try {
      const uplink = await this.#router.connect(this, host, this.#sessionOf(attempt));
      if (this.#attempt !== attempt) return uplink.detach();
      this.#uplink = uplink;
      if (this.#lastHeartbeat !== undefined) uplink.heartbeat(...this.#lastHeartbeat);
    } catch (error) {
      if (this.#attempt === attempt) this.#leave();
      throw error;
    }
  }

  #sessionOf(attempt: object): RelayedSession {
    const send = (message: Delivery | string): void => {
      if (this.#attempt === attempt) this.outbox.send(message);
    };
    return {
      schedules: this.facts.session.schedules,
      queues: this.facts.session.queues,
      instance: this.facts.session.instance,
      deliver: send,
      cancel: send,
      clock: () => (this.outbox.isOpen ? this.facts.session.clock() : undefined),
      lost: () => {
        if (this.#attempt === attempt) this.#leave();
      },
      replaced: () => {
        if (this.#attempt !== attempt) return;
        this.outbox.replace();
        this.detach();
      },
    };
  }

  #leave(): void {
    this.#uplink?.detach();
    this.#uplink = undefined;
    this.#attempt = undefined;
    this.host = undefined;
  }

  heartbeat(latencyMs: number, processingMs: number, queueDepth: number): void {
    const last = this.#lastHeartbeat ?? [0, 0, 0];
    last[0] = latencyMs;
    last[1] = processingMs;
    last[2] = queueDepth;
    this.#lastHeartbeat = last;
    this.#uplink?.heartbeat(latencyMs, processingMs, queueDepth);
  }

  ready(id: string, value: unknown, processingMs?: number): void {
    this.#uplink?.ready(id, value, processingMs);
  }

  acted(id: string, atMs: number, value: unknown): void {
    this.#uplink?.acted(id, atMs, value);
  }

  failed(id: string, error: DeviceError): void {
    this.#uplink?.failed(id, error);
  }

  cancelled(id: string): void {
    this.#uplink?.cancelled(id);
  }

  resend(): void {
    this.#uplink?.resend();
  }

  call(...call: Parameters<DeviceLink["call"]>): Promise<unknown> {
    const { kind, key } = this.facts;
    return this.#router.call(this.isDetached ? undefined : `${kind.name}:${key}`, ...call);
  }

  detach(): void {
    this.isDetached = true;
    this.outbox.close();
    this.#leave();
    this.#router.forget(this);
  }
}
