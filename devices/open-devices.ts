import type { Clock, Log } from "../api/actor/ports.ts";
import type { Devices } from "../api/named/device-access.ts";
import type { DeviceHub } from "../api/named/devices.ts";
import { kindOfName } from "../api/named/name.ts";
import type { KindSelections } from "../named/groups/kind-selections.ts";
import { openFileLimit } from "../platform/open-files.ts";
import type { Scheduler } from "../platform/scheduler.ts";
import { JoinEndpoint } from "./endpoint.ts";
import { Enrolments } from "./enrolments.ts";
import type { LocalDevices } from "./hub/hub.ts";
import type { KeyStore } from "./key-records.ts";
import { KeyRegistry } from "./key-registry.ts";
import { MqttBridge } from "./mqtt/bridge.ts";

const MAX_CONNECTIONS = 100_000;
/** Share of the process's file descriptors that devices may take. The journal and the console need the rest. */
const SHARE_OF_FILES = 0.85;

/** The dependencies of {@link openDevices}. */
export interface DevicesPorts {
  readonly store: KeyStore;
  /** Other nodes use the same store. */
  readonly isShared: boolean;
  readonly selections: Pick<KindSelections, "enrolmentOf">;
  readonly clock: Clock;
  readonly later: Scheduler;
  readonly log: Log;
}

/** Connects the kinds that have `mqtt` to their brokers, until the hub stops. Rejects with MESH_MQTT. */
export async function openBridges(
  hub: LocalDevices,
  selections: DevicesPorts["selections"],
  ports: Pick<DevicesPorts, "clock" | "later">,
): Promise<void> {
  const bridges = new Map<string, MqttBridge>();
  for (const kind of hub.kinds.values())
    if (kind.mqtt) bridges.set(kind.name, new MqttBridge(hub, kind, kind.mqtt, ports));
  const byKeys = selections.enrolmentOf as NonNullable<typeof selections.enrolmentOf>;
  selections.enrolmentOf = async (kind) => bridges.get(kind)?.enrolment ?? byKeys(kind);
  await Promise.all(Array.from(bridges.values(), (bridge) => bridge.open()));
}

/** Adds keys and an endpoint to a hub, and the enrolled devices to selections. */
export function openDevices(
  hub: DeviceHub,
  { store, selections, ...ports }: DevicesPorts,
): Devices {
  const keys = new KeyRegistry(store, ports.clock, async (address) => {
    const kind = hub.kinds.get(kindOfName(address));
    const enrolment = kind?.mqtt && (await selections.enrolmentOf?.(kind.name));
    return enrolment?.valid.has(address) === true;
  });
  const enrolments = new Enrolments({ keys, ...ports });
  selections.enrolmentOf = (kind) => enrolments.of(kind);
  const maxConnections = Math.min(MAX_CONNECTIONS, Math.floor(openFileLimit() * SHARE_OF_FILES));
  const endpoint = new JoinEndpoint({ hub, keys, maxConnections, ...ports });
  const listMqtt: Devices["listMqtt"] = async () => {
    const kinds = [...hub.kinds.values()].filter(({ mqtt }) => mqtt !== undefined);
    const all = await Promise.all(kinds.map(({ name }) => selections.enrolmentOf?.(name)));
    return all.flatMap((enrolment) => enrolment?.listMqtt?.() ?? []);
  };
  return Object.assign(hub, { keys, tags: keys.tags, endpoint, listMqtt });
}
