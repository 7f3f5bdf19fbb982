import type { Log } from "../api/actor/ports.ts";
import type { Devices } from "../api/named/device-access.ts";
import type { DeviceHub } from "../api/named/devices.ts";
import { systemClock } from "../platform/clock.ts";
import { openFileLimit } from "../platform/open-files.ts";
import { systemLater } from "../platform/scheduler.ts";
import { JoinEndpoint } from "./endpoint.ts";
import type { KeyStore } from "./key-records.ts";
import { KeyRegistry } from "./key-registry.ts";

const MAX_CONNECTIONS = 100_000;
/** Share of the process's file descriptors that devices may take. The journal and the console need the rest. */
const SHARE_OF_FILES = 0.85;

/** Adds keys and an endpoint to a hub. `isShared`: other nodes use the same store. */
export function openDevices(hub: DeviceHub, store: KeyStore, isShared: boolean, log: Log): Devices {
  const keys = new KeyRegistry(store, systemClock);
  const maxConnections = Math.min(MAX_CONNECTIONS, Math.floor(openFileLimit() * SHARE_OF_FILES));
  const ports = { clock: systemClock, later: systemLater, log };
  const endpoint = new JoinEndpoint({ hub, keys, isShared, maxConnections, ...ports });
  return Object.assign(hub, { keys, endpoint });
}
