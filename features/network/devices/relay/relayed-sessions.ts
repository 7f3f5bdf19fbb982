import type { DeviceClock, DeviceSession } from "../../../../base/api/named/devices.ts";
import type { BatchQueue } from "../../../../base/platform/batch-queue.ts";
import type { FromDevice, SessionFacts, ToDevice } from "../../nodes/transport/device-relay.ts";
import type { LocalDevices } from "../hub/hub.ts";
import { relayQueue } from "./relay-queue.ts";
import type { Uplink } from "./relayed-links.ts";

interface Relayed {
  link?: Uplink;
  clock?: DeviceClock;
}

/** The sector's end of a relay: the devices that are connected to one other node, as sessions of the local hub. */
export class RelayedSessions {
  readonly #hub: LocalDevices;
  readonly #queue: BatchQueue<ToDevice>;
  readonly #devices = new Map<number, Relayed>();

  constructor(hub: LocalDevices, send: (items: readonly ToDevice[]) => Promise<unknown>) {
    this.#hub = hub;
    this.#queue = relayQueue({
      send,
      onRefused: (item, { code, message }) => {
        if (item[0] === "deliver")
          this.#devices.get(item[1])?.link?.failed(item[2].id, { code, message });
      },
      onBroken: () => this.close(),
    });
  }

  async attach(
    id: number,
    kind: string,
    key: string,
    claimed: readonly string[],
    joinedMs: number,
    facts: SessionFacts & Pick<DeviceSession, "schedules">,
  ): Promise<void> {
    const device: Relayed = {};
    const session: DeviceSession = {
      ...facts,
      deliver: (delivery) => this.#queue.push(["deliver", id, delivery]),
      cancel: (message) => this.#queue.push(["cancel", id, message]),
      replaced: () => {
        this.#devices.delete(id);
        this.#queue.push(["replaced", id]);
      },
      clock: () => device.clock,
    };
    this.#devices.set(id, device);
    try {
      device.link = await this.#hub.attach(kind, key, claimed, session, joinedMs);
    } catch (error) {
      this.#devices.delete(id);
      throw error;
    }
    if (!this.#devices.has(id)) device.link.detach();
  }

  /** `offsetMs` is the other node's clock minus this one's. */
  receive(items: readonly FromDevice[], offsetMs: number): void {
    for (const item of items) {
      const device = this.#devices.get(item[1]);
      if (item[0] === "detach") {
        device?.link?.detach();
        this.#devices.delete(item[1]);
      } else if (device?.link === undefined) this.#queue.push(["lost", item[1]]);
      else if (item[0] === "heartbeat") device.link.heartbeat(item[2], item[3], item[4]);
      else if (item[0] === "clock") device.clock = item[2];
      else if (item[0] === "ready") device.link.ready(item[2], item[3], item[4]);
      else if (item[0] === "acted") device.link.acted(item[2], item[4] - offsetMs, item[3]);
      else if (item[0] === "cancelled") device.link.cancelled(item[2]);
      else if (item[0] === "resend") device.link.resend();
      else device.link.failed(item[2], item[3]);
    }
  }

  /** Takes all these devices offline. If their node is still there, their next heartbeats make it attach them again. */
  close(): void {
    for (const { link } of this.#devices.values()) link?.detach();
    this.#devices.clear();
  }
}
