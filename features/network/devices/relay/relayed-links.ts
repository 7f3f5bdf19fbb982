import type { Delivery, DeviceLink, DeviceSession } from "../../../../base/api/named/devices.ts";
import type { BatchQueue } from "../../../../base/platform/batch-queue.ts";
import type { Args } from "../../nodes/services/calls.ts";
import type { FromDevice, ToDevice } from "../../nodes/transport/device-relay.ts";
import { relayQueue } from "./relay-queue.ts";

/** A device's clock estimate, which only `inspect` reads, goes with one heartbeat in this many. */
const HEARTBEATS_PER_CLOCK = 4;

/** The part of a link that goes to the sector's node. */
export type Uplink = Omit<DeviceLink, "capabilities" | "call">;

/** A session, and what to do when its relay has broken. */
export interface RelayedSession extends DeviceSession {
  lost(): void;
}

/** The calls to the sector's node. */
export interface RelayCalls {
  /** A number that no link of this process has had. */
  newId(): number;
  attach(
    ...args: Args<"devices.attach"> extends [from: string, ...infer Rest] ? Rest : never
  ): Promise<unknown>;
  send(items: readonly FromDevice[]): Promise<unknown>;
}

/** The socket's end of a relay: this node's devices whose sectors are on one other node. */
export class RelayedLinks {
  /** One way to the other node, ms. It is part of each device's latency there. */
  latencyMs = 0;
  readonly #calls: RelayCalls;
  readonly #queue: BatchQueue<FromDevice>;
  readonly #sessions = new Map<number, RelayedSession>();

  constructor(calls: RelayCalls) {
    this.#calls = calls;
    this.#queue = relayQueue({
      send: calls.send,
      onRefused: (item, { code, message }) => {
        if (item[0] === "ready" || item[0] === "acted")
          this.#queue.push(["failed", item[1], item[2], { code, message }]);
      },
      onBroken: () => this.close(),
    });
  }

  async attach(
    kind: string,
    key: string,
    claimed: readonly string[],
    session: RelayedSession,
    joinedMs: number,
  ): Promise<Uplink> {
    const id = this.#calls.newId();
    const link = this.#linkOf(id, session);
    this.#sessions.set(id, session);
    try {
      const { schedules = false, queues, instance } = session;
      await this.#calls.attach(id, kind, key, claimed, joinedMs, schedules, { queues, instance });
    } catch (error) {
      // It may succeed after the timeout.
      link.detach();
      throw error;
    }
    return link;
  }

  #linkOf(id: number, session: DeviceSession): Uplink {
    const queue = this.#queue;
    let heartbeats = 0;
    return {
      heartbeat: (latencyMs, processingMs, queueDepth) => {
        queue.push(["heartbeat", id, latencyMs + this.latencyMs, processingMs, queueDepth]);
        const isDue = heartbeats % HEARTBEATS_PER_CLOCK === 0;
        const clock = isDue ? session.clock() : undefined;
        // The session has no clock to give at its first heartbeat.
        if (!isDue || clock !== undefined) heartbeats++;
        if (clock !== undefined) queue.push(["clock", id, clock]);
      },
      ready: (message, value, processingMs = Number.NaN) =>
        queue.push(["ready", id, message, value, processingMs]),
      acted: (message, atMs, value) => queue.push(["acted", id, message, value, atMs]),
      failed: (message, error) => queue.push(["failed", id, message, error]),
      cancelled: (message) => queue.push(["cancelled", id, message]),
      resend: () => queue.push(["resend", id]),
      detach: () => {
        this.#sessions.delete(id);
        queue.push(["detach", id]);
      },
    };
  }

  /** `offsetMs` is the other node's clock minus this one's. */
  receive(items: readonly ToDevice[], offsetMs: number): void {
    for (const item of items) {
      const session = this.#sessions.get(item[1]);
      if (session === undefined) continue;
      if (item[0] === "deliver") session.deliver(shifted(item[2], -offsetMs));
      else if (item[0] === "cancel") session.cancel(item[2]);
      else {
        this.#sessions.delete(item[1]);
        session[item[0]]();
      }
    }
  }

  close(): void {
    const sessions = [...this.#sessions.values()];
    this.#sessions.clear();
    for (const session of sessions) session.lost();
  }
}

function shifted(delivery: Delivery, byMs: number): Delivery {
  const shift = (ms: number | undefined): number | undefined => ms && ms + byMs;
  const [prepareAtMs, atMs, untilMs] = [delivery.prepareAtMs, delivery.atMs, delivery.untilMs].map(
    shift,
  );
  return { ...delivery, prepareAtMs, atMs, untilMs };
}
