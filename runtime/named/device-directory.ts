import type { Log } from "../../base/api/actor/ports.ts";
import type { Devices } from "../../base/api/named/device-access.ts";
import { type DeviceHub, hasMembers } from "../../base/api/named/devices.ts";
import { keyOfName, kindOfName } from "../../base/api/named/name.ts";
import { connectionLimit } from "../../base/platform/files/open-files.ts";
import type { Enrolment } from "../../features/named/groups/kind-selections.ts";
import { JoinEndpoint } from "../../features/network/devices/endpoint.ts";
import {
  cachedEnrolments,
  type EnrolmentsPorts,
} from "../../features/network/devices/enrolments.ts";
import type { LocalDevices } from "../../features/network/devices/hub/hub.ts";
import { KeyRecords, type KeyStore } from "../../features/network/devices/key-records.ts";
import { KeyRegistry } from "../../features/network/devices/key-registry.ts";
import { MqttBridge } from "../../features/network/devices/mqtt/bridge.ts";
import { ServiceBridge } from "../../features/network/services/bridge.ts";
import { type FleetSurroundings, ServiceFleet } from "../../features/network/services/fleet.ts";
import type { MemberSource } from "../../features/network/services/member-source.ts";

/** Maximum device connections of a node. Further ones are closed as `busy`. */
const MAX_CONNECTIONS = 100_000;

/** The dependencies of {@link DeviceDirectory}. */
export interface DevicesPorts extends Omit<EnrolmentsPorts, "keys"> {
  readonly store: KeyStore;
}

/**
 * The devices that exist: by their keys, by their MQTT presence, or as listed services. Selections read it, so it is made
 * before the hub.
 */
export class DeviceDirectory {
  /** Set by {@link openBridges} if a kind has `http` or `docker`. */
  services: ServiceFleet | undefined;
  readonly #ports: DevicesPorts;
  readonly #keys: KeyRegistry;
  readonly #enrolled: (kind: string) => Promise<Enrolment>;
  /** By kind. */
  readonly #bridges = new Map<string, MqttBridge | MemberSource>();
  /** By kind of services: resolves after the first probes. */
  readonly #probed = new Map<string, Promise<unknown>>();

  constructor(ports: DevicesPorts) {
    this.#ports = ports;
    this.#keys = new KeyRegistry(
      ports.store,
      ports.clock,
      async (address) =>
        this.#bridges.get(kindOfName(address))?.enrolment.valid.has(address) === true,
    );
    this.#enrolled = cachedEnrolments({ ...ports, keys: this.#keys });
  }

  /** The enrolled devices of a remote kind. Rejects with MESH_STORE. */
  async enrolmentOf(kind: string): Promise<Enrolment> {
    // Otherwise the `all` of a run that resumes at the start would skip every service as offline.
    await this.#probed.get(kind);
    return this.#bridges.get(kind)?.enrolment ?? this.#enrolled(kind);
  }

  /** For a kind of services: the keys of the members that have this impedance class. */
  membersOfClass(kind: string, impedanceClass: string): ReadonlySet<string> | undefined {
    const bridge = this.#bridges.get(kind);
    return bridge instanceof ServiceBridge ? bridge.membersOfClass(impedanceClass) : undefined;
  }

  /** The services that take no calls; see {@link Enrolment.watchedOnly}. */
  watchedOnly(): string[] {
    const bridges = [...(this.services?.bridges.values() ?? [])];
    return bridges.flatMap(({ enrolment }) => [...(enrolment.watchedOnly ?? [])]);
  }

  /** After the hub has closed: resolves when the store knows which requests to services were not sent. Never rejects. */
  async settled(): Promise<void> {
    await Promise.all(
      Array.from(this.services?.bridges.values() ?? [], (bridge) => bridge.settled()),
    );
  }

  /** Adds the keys and a join endpoint to a hub. */
  openDevices(hub: DeviceHub, log: Log): Devices & { readonly endpoint: JoinEndpoint } {
    const keys = this.#keys;
    const maxConnections = Math.min(MAX_CONNECTIONS, connectionLimit());
    const endpoint = new JoinEndpoint({ ...this.#ports, hub, keys, maxConnections, log });
    const listMqtt: Devices["listMqtt"] = async () =>
      [...this.#bridges.values()].flatMap(({ enrolment }) => enrolment.listMqtt?.() ?? []);
    return Object.assign(hub, { keys, tags: keys.tags, endpoint, listMqtt });
  }

  /** Connects the kinds with `mqtt`, `http` or `docker`, until the hub stops. Rejects with MESH_MQTT or MESH_DOCKER. */
  async openBridges(hub: LocalDevices, surroundings: FleetSurroundings): Promise<void> {
    const records = new KeyRecords(this.#ports.store);
    const ports = { ...this.#ports, ...surroundings, tags: this.#keys.tags, records };
    hub.onCalled = (name) => {
      const bridge = this.#bridges.get(kindOfName(name));
      if (bridge instanceof MqttBridge) bridge.presence(keyOfName(name), true);
    };
    for (const kind of hub.kinds.values())
      if (kind.mqtt) this.#bridges.set(kind.name, new MqttBridge(hub, kind, kind.mqtt, ports));
    if ([...hub.kinds.values()].some(hasMembers)) this.services = new ServiceFleet(hub, ports);
    for (const [kind, bridge] of this.services?.bridges ?? []) this.#bridges.set(kind, bridge);
    const openings = Array.from(this.#bridges, ([kind, bridge]) => {
      const opening = bridge.open();
      if (!(bridge instanceof MqttBridge)) this.#probed.set(kind, Promise.allSettled([opening]));
      return opening;
    });
    await Promise.all(openings);
    void this.services?.retireRemovedMembers();
  }
}
