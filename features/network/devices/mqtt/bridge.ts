import { isDeepStrictEqual } from "node:util";
import { checkKey } from "../../../../actors/thread/names.ts";
import { thrownMessage } from "../../../../base/api/actor/error-details.ts";
import type { Log } from "../../../../base/api/actor/ports.ts";
import type { MqttDeviceStatus, Tags } from "../../../../base/api/named/device-access.ts";
import type { RemoteKind } from "../../../../base/api/named/devices.ts";
import type { MqttOptions } from "../../../../base/api/named/mqtt.ts";
import { evictOldest } from "../../../../base/coordination/primitives/bounded-map.ts";
import type { LocalDevices } from "../hub/hub.ts";
import { DEFAULT_MAX_DEVICES } from "../limits.ts";
import type { TagRegistry } from "../tags.ts";
import { type Broker, connectBroker } from "./broker.ts";
import { customTopics } from "./custom-topics.ts";
import { MqttDevice, type MqttPorts } from "./device.ts";
import type { Firmware, Home, Reply } from "./firmware.ts";
import { firmwareOf, joinsWhenCalled } from "./options.ts";
import { followRenames } from "./renames.ts";
import { tasmota } from "./tasmota.ts";
import { zigbee2mqtt } from "./zigbee2mqtt.ts";

/** How soon a device is served after its sector has come to this node, ms. */
const TICK_MS = 1000;
/** Removed names that are remembered, because their rows may outlast them. */
const MAX_REMOVED = 10_000;
/** Devices that get a warning each for being left out. Further ones share a warning. */
const MAX_WARNED = 1000;

/** The dependencies of {@link MqttBridge}. */
export interface BridgePorts extends Pick<MqttPorts, "clock" | "later"> {
  readonly tags: TagRegistry;
  readonly log: Log;
}

/** The devices of one kind at one broker. Every node hears all of them, and serves those of its own sectors. */
export class MqttBridge implements Home {
  /** The devices that the firmware has announced, and those that it has removed. A new object after each change. */
  enrolment: { valid: Set<string>; removed: Set<string>; listMqtt(): MqttDeviceStatus[] } = {
    valid: new Set(),
    removed: new Set(),
    listMqtt: () => this.#list(),
  };
  readonly #hub: LocalDevices;
  readonly #kind: RemoteKind;
  readonly #ports: MqttPorts & BridgePorts;
  /** By key. */
  readonly #devices = new Map<string, MqttDevice>();
  readonly #warned = new Set<string>();
  /** The tags that the firmware has listed last, and those that the store has. */
  #listedTags: ReadonlyMap<string, Tags> | undefined;
  #storedTags: ReadonlyMap<string, Tags> | undefined;
  #storing: Promise<void> | undefined;
  #broker: Broker | undefined;
  #cancelTick: (() => void) | undefined;
  /** The retained messages of this connection have all arrived. Until then, a later one may undo an earlier one. */
  #isSynced = false;
  #isStarting = true;
  #isClosed = false;

  constructor(hub: LocalDevices, kind: RemoteKind, options: MqttOptions, ports: BridgePorts) {
    const { firmware, fullTopic, baseTopic } = firmwareOf(options);
    const topics: Firmware =
      firmware === "tasmota"
        ? tasmota(this, fullTopic)
        : firmware === "zigbee2mqtt"
          ? zigbee2mqtt(this, baseTopic)
          : customTopics(this, options);
    this.#hub = hub;
    this.#kind = kind;
    this.#ports = {
      ...ports,
      options,
      firmware: topics,
      publish: (topic, payload) => this.#broker?.publish(topic, payload),
    };
    hub.onStop(() => this.#close());
  }

  /** Resolves when the devices that are online have joined, or the broker is unreachable. Rejects with MESH_MQTT. */
  async open(): Promise<void> {
    const { options, firmware } = this.#ports;
    const at = `remoteKinds.${this.#kind.name}.mqtt`;
    this.#broker = await connectBroker(at, options, firmware.filters, {
      message: (topic, payload, isRetained) => {
        try {
          firmware.onMessage(topic, payload, isRetained);
        } catch (error) {
          const fields = { topic: topic.slice(0, 200), error: thrownMessage(error, 500) };
          this.#hub.warn(fields, "an MQTT message was ignored");
        }
      },
      synced: () => {
        this.#isSynced = true;
        this.#serveAll();
      },
      lost: (reason) => {
        this.#hub.warn(
          { reason },
          `${at}: no connection to the broker, so its devices are offline`,
        );
        this.#isSynced = false;
        firmware.onLost?.();
        // Without a presence topic, a device is online whenever the broker is.
        if (!joinsWhenCalled(options))
          for (const device of this.#devices.values()) this.#setOnline(device, false);
        this.#serveAll();
      },
    });
    if (this.#isClosed) return this.#broker.close();
    this.#tick();
    await this.#broker.firstAttempt;
    this.#isStarting = false;
    while (this.#storing !== undefined) await this.#storing;
    await Promise.all(Array.from(this.#devices.values(), ({ attaching }) => attaching));
  }

  presence(key: string, isOnline: boolean, waitMs = 0): void {
    const device = this.#deviceOf(key);
    if (device === undefined) return;
    const { valid, removed } = this.enrolment;
    const name = this.#nameOf(key);
    if (!valid.has(name)) this.enrolment = { ...this.enrolment };
    valid.add(name);
    removed.delete(name);
    if (!isOnline || waitMs === 0 || this.#isStarting) this.#setOnline(device, isOnline);
    else if (!device.isOnline)
      device.cancelWait ??= this.#ports.later(waitMs, () => this.#setOnline(device, true));
  }

  remove(key: string): void {
    const { valid, removed } = this.enrolment;
    const name = this.#nameOf(key);
    const device = this.#devices.get(key);
    if (device === undefined) return;
    this.#setOnline(device, false);
    device.close();
    this.#devices.delete(key);
    this.enrolment = { ...this.enrolment };
    if (valid.delete(name)) evictOldest(removed.add(name), MAX_REMOVED);
  }

  describe(devices: ReadonlyMap<string, Tags>): void {
    const admitted = new Map([...devices].filter(([key]) => this.#deviceOf(key)));
    // The list is published again whenever a device gets power.
    if (isDeepStrictEqual(admitted, this.#listedTags)) return;
    this.#listedTags = admitted;
    if (this.#isSynced) this.#serveAll();
  }

  reply(key: string, reply: Reply, isRetained: boolean): void {
    const device = this.#devices.get(key);
    if (device?.cancelWait !== undefined && !isRetained) this.#setOnline(device, true);
    device?.onReply(reply, isRetained);
  }

  reject(key: string, field: string, reason: string): void {
    this.#devices.get(key)?.onRejected(field, reason);
  }

  report(key: string, ...args: unknown[]): void {
    const name = this.#nameOf(key);
    const device = this.#deviceOf(key);
    if (device?.cancelWait !== undefined) this.#setOnline(device, true);
    if (device === undefined || !this.#hub.isHere(name)) return;
    if (!this.enrolment.valid.has(name) && this.#isSynced)
      this.leaveOut(key, "it reports, but has no retained presence message");
    // The twin hears `online` first.
    device.reported = device.reported
      .then(() => this.#storing)
      .then(() => device.attaching)
      .then(() => void this.#hub.twins.tell(this.#kind, name, "report", ...args));
  }

  leaveOut(key: string, reason: string): void {
    const fields = { device: this.#nameOf(key).slice(0, 200), reason };
    const text = "an MQTT device is left out";
    if (this.#warned.has(fields.device)) return;
    if (this.#warned.size >= MAX_WARNED) return void this.#hub.warn(fields, text);
    this.#warned.add(fields.device);
    this.#ports.log.warn(fields, text);
  }

  #list(): MqttDeviceStatus[] {
    return Array.from(this.#devices.values(), ({ key, isOnline, latencyMs }) => ({
      address: this.#nameOf(key),
      isOnline: isOnline && this.#isSynced,
      latencyMs,
    })).filter(({ address }) => this.enrolment.valid.has(address));
  }

  /** Undefined for a new device whose key is not valid, or that is one too many. */
  #deviceOf(key: string): MqttDevice | undefined {
    if (this.#devices.has(key)) return this.#devices.get(key);
    const { name, maxDevices = DEFAULT_MAX_DEVICES } = this.#kind;
    try {
      checkKey(key);
      if (this.#devices.size >= maxDevices)
        throw new RangeError(`${name} has ${maxDevices} devices; raise its maxDevices`);
    } catch (error) {
      return void this.leaveOut(key, thrownMessage(error, 500));
    }
    return this.#devices.set(key, new MqttDevice(key, this.#ports)).get(key);
  }

  #setOnline(device: MqttDevice, isOnline: boolean): void {
    device.cancelWait?.();
    device.cancelWait = undefined;
    device.isOnline = isOnline;
    this.#serve(device);
  }

  #serve(device: MqttDevice): void {
    const isHere = this.#hub.isHere(this.#nameOf(device.key));
    if (!device.isOnline || !this.#isSynced || !isHere || this.#isClosed) device.detach();
    else if (device.link !== undefined) device.heartbeat();
    // Its tags say which twin it has.
    else if (this.#storedTags === this.#listedTags) device.attaching ??= this.#attach(device);
  }

  #serveAll(): void {
    const listed = this.#listedTags;
    if (listed !== undefined && listed !== this.#storedTags && this.#isSynced)
      this.#storing ??= this.#storeTags(listed);
    for (const device of this.#devices.values()) this.#serve(device);
  }

  /** If it fails, the next tick tries again. */
  async #storeTags(listed: ReadonlyMap<string, Tags>): Promise<void> {
    try {
      const all = await this.#ports.tags.replaceAll(this.#kind.name, (stored) =>
        followRenames(stored, listed),
      );
      const twins = Array.from(all, ([key, { own, operator }]): [string, string] => [
        key,
        `${operator.twin ?? own.twin ?? key}`,
      ]);
      this.#hub.twins.keys.set(this.#kind.name, new Map(twins));
      this.#storedTags = listed;
    } catch (error) {
      const fields = { error: thrownMessage(error, 500) };
      if (!this.#isClosed) this.#hub.warn(fields, "the tags of MQTT devices cannot be stored yet");
    }
    this.#storing = undefined;
    if (this.#storedTags === listed && !this.#isClosed) this.#serveAll();
  }

  /** If it fails, the next tick tries again. */
  async #attach(device: MqttDevice): Promise<void> {
    const { name, capabilities = [] } = this.#kind;
    try {
      device.link = await this.#hub.attach(name, device.key, capabilities, device);
      this.#serve(device);
    } catch (error) {
      const fields = { device: this.#nameOf(device.key), error: thrownMessage(error, 500) };
      if (!this.#isClosed) this.#hub.warn(fields, "an MQTT device cannot join yet");
    }
    device.attaching = undefined;
  }

  #tick(): void {
    this.#serveAll();
    const delayMs = Math.min(TICK_MS, this.#hub.heartbeatMs);
    this.#cancelTick = this.#ports.later(delayMs, () => this.#tick());
  }

  #close(): void {
    this.#isClosed = true;
    this.#cancelTick?.();
    this.#broker?.close();
    for (const device of this.#devices.values()) device.close();
  }

  #nameOf(key: string): string {
    return `${this.#kind.name}:${key}`;
  }
}
