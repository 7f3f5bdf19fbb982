import { checkKey } from "../../../actors/thread/names.ts";
import { thrownMessage } from "../../../api/actor/error-details.ts";
import type { MqttDeviceStatus } from "../../../api/named/device-access.ts";
import type { RemoteKind } from "../../../api/named/devices.ts";
import type { MqttOptions } from "../../../api/named/mqtt.ts";
import { evictOldest } from "../../../coordination/primitives/bounded-map.ts";
import type { LocalDevices } from "../hub/hub.ts";
import { DEFAULT_MAX_DEVICES, MAX_FRAME_BYTES } from "../limits.ts";
import { type Broker, connectBroker } from "./broker.ts";
import { MqttDevice, type MqttPorts } from "./device.ts";
import { decodePayload, saysOnline } from "./payloads.ts";
import { TopicTemplate } from "./topic.ts";

/** How soon a device is served after its sector has come to this node, ms. */
const TICK_MS = 1000;
/** Removed names that are remembered, because their rows may outlast them. */
const MAX_REMOVED = 10_000;

/** The devices of one kind at one broker. Every node hears all of them, and serves those of its own sectors. */
export class MqttBridge {
  /** The devices that have a presence message, and those whose message was cleared. A new object after each change. */
  enrolment: { valid: Set<string>; removed: Set<string>; listMqtt(): MqttDeviceStatus[] } = {
    valid: new Set(),
    removed: new Set(),
    listMqtt: () => this.#list(),
  };
  readonly #hub: LocalDevices;
  readonly #kind: RemoteKind;
  readonly #ports: MqttPorts;
  readonly #presence: TopicTemplate;
  readonly #reply: TopicTemplate | undefined;
  readonly #telemetry: TopicTemplate | undefined;
  /** By key. */
  readonly #devices = new Map<string, MqttDevice>();
  #broker: Broker | undefined;
  #cancelTick: (() => void) | undefined;
  #isClosed = false;

  constructor(
    hub: LocalDevices,
    kind: RemoteKind,
    options: MqttOptions,
    ports: Pick<MqttPorts, "clock" | "later">,
  ) {
    const template = (text?: string) => (text === undefined ? text : new TopicTemplate(text));
    this.#hub = hub;
    this.#kind = kind;
    this.#presence = new TopicTemplate(options.presence.topic);
    this.#reply = template(options.reply);
    this.#telemetry = template(options.telemetry);
    this.#ports = {
      ...ports,
      options,
      command: template(options.command),
      publish: (topic, payload) => this.#broker?.publish(topic, payload),
    };
    hub.onStop(() => this.#close());
  }

  /** Resolves when the devices that are online have joined, or the broker is unreachable. Rejects with MESH_MQTT. */
  async open(): Promise<void> {
    const topics = [this.#presence, this.#reply, this.#telemetry];
    const filters = [...new Set(topics.flatMap((topic) => topic?.filter ?? []))];
    const at = `remoteKinds.${this.#kind.name}.mqtt`;
    this.#broker = await connectBroker(at, this.#ports.options, filters, {
      message: (topic, payload, isRetained) => {
        try {
          this.#onMessage(topic.split("/"), payload, isRetained);
        } catch (error) {
          const fields = { topic: topic.slice(0, 200), error: thrownMessage(error, 500) };
          this.#hub.warn(fields, "an MQTT message was ignored");
        }
      },
      lost: (reason) => {
        this.#hub.warn(
          { reason },
          `${at}: no connection to the broker, so its devices are offline`,
        );
        for (const device of this.#devices.values()) this.#setOnline(device, false);
      },
    });
    if (this.#isClosed) return this.#broker.close();
    this.#tick();
    await this.#broker.firstAttempt;
    await Promise.all(Array.from(this.#devices.values(), ({ attaching }) => attaching));
  }

  #list(): MqttDeviceStatus[] {
    return Array.from(this.#devices.values(), ({ key, isOnline, latencyMs }) => ({
      address: this.#nameOf(key),
      isOnline,
      latencyMs,
    })).filter(({ address }) => this.enrolment.valid.has(address));
  }

  #onMessage(levels: readonly string[], payload: Buffer, isRetained: boolean): void {
    if (payload.length > MAX_FRAME_BYTES)
      throw new RangeError(`expected at most ${MAX_FRAME_BYTES} bytes, got ${payload.length}`);
    const present = this.#presence.match(levels);
    if (present !== undefined) this.#onPresence(present.key, payload);
    // An empty message clears a retained one.
    if (payload.length === 0) return;
    const reply = this.#reply?.match(levels);
    if (reply !== undefined)
      this.#devices.get(reply.key)?.onReply(decodePayload(payload), reply.action, isRetained);
    // A retained reading would be reported again after each reconnect.
    const key = isRetained ? undefined : this.#telemetry?.match(levels)?.key;
    if (key === undefined || !this.#hub.isHere(this.#nameOf(key))) return;
    const { attaching } = this.#deviceOf(key);
    const report = (): Promise<void> =>
      this.#hub.twins.tell(this.#kind, this.#nameOf(key), "report", decodePayload(payload));
    // The twin hears `online` first.
    void (attaching?.then(report) ?? report());
  }

  #onPresence(key: string, payload: Buffer): void {
    const { valid, removed } = this.enrolment;
    this.enrolment = { ...this.enrolment };
    const name = this.#nameOf(key);
    const device = this.#deviceOf(key);
    this.#setOnline(device, saysOnline(payload, this.#ports.options.presence.online));
    if (payload.length > 0) {
      valid.add(name);
      removed.delete(name);
      return;
    }
    device.close();
    this.#devices.delete(key);
    if (valid.delete(name)) evictOldest(removed.add(name), MAX_REMOVED);
  }

  /** Throws for a new device whose key is not valid, or that is one too many. */
  #deviceOf(key: string): MqttDevice {
    let device = this.#devices.get(key);
    if (device !== undefined) return device;
    const { name, maxDevices = DEFAULT_MAX_DEVICES } = this.#kind;
    checkKey(key);
    if (this.#devices.size >= maxDevices)
      throw new RangeError(`${name} has ${maxDevices} devices; raise its maxDevices`);
    device = new MqttDevice(key, this.#ports);
    this.#devices.set(key, device);
    return device;
  }

  #setOnline(device: MqttDevice, isOnline: boolean): void {
    device.isOnline = isOnline;
    this.#serve(device);
  }

  #serve(device: MqttDevice): void {
    if (!device.isOnline || !this.#hub.isHere(this.#nameOf(device.key))) device.detach();
    else if (device.link !== undefined) device.heartbeat();
    else device.attaching ??= this.#attach(device);
  }

  /** If it fails, the next tick tries again. */
  async #attach(device: MqttDevice): Promise<void> {
    const { name, capabilities = [] } = this.#kind;
    try {
      device.link = await this.#hub.attach(name, device.key, capabilities, device);
      this.#serve(device);
    } catch (error) {
      const fields = { error: thrownMessage(error, 500) };
      if (!this.#isClosed) this.#hub.warn(fields, "an MQTT device cannot join yet");
    }
    device.attaching = undefined;
  }

  #tick(): void {
    for (const device of this.#devices.values()) this.#serve(device);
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
