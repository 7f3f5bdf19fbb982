import type { Clock, Log } from "../api/actor/ports.ts";
import type { Devices } from "../api/named/device-access.ts";
import type { DeviceHub } from "../api/named/devices.ts";
import type { KindSelections } from "../named/kind-selections.ts";
import { openFileLimit } from "../platform/open-files.ts";
import type { Scheduler } from "../platform/scheduler.ts";
import { JoinEndpoint } from "./endpoint.ts";
import { Enrolments } from "./enrolments.ts";
import type { KeyStore } from "./key-records.ts";
import { KeyRegistry } from "./key-registry.ts";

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

/** Adds keys and an endpoint to a hub, and the enrolled devices to selections. */
export function openDevices(
  hub: DeviceHub,
  { store, selections, ...ports }: DevicesPorts,
): Devices {
  const keys = new KeyRegistry(store, ports.clock);
  const enrolments = new Enrolments({ keys, ...ports });
  selections.enrolmentOf = (kind) => enrolments.of(kind);
  const maxConnections = Math.min(MAX_CONNECTIONS, Math.floor(openFileLimit() * SHARE_OF_FILES));
  const endpoint = new JoinEndpoint({ hub, keys, maxConnections, ...ports });
  return Object.assign(hub, { keys, endpoint });
}
