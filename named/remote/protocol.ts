/** What the hub on main and a worker tell each other about joined agents, in batches over the worker's RPC. */
import type { Delivery, DeviceError } from "../../api/named/devices.ts";

/** What a worker knows of a remote kind. The join token stays on main. */
export interface RemoteKindSettings {
  readonly name: string;
  readonly idleMs: number;
}

/** A message for a device, or with only an id its cancellation. */
export type Outgoing = readonly [name: string, message: Delivery | string];

/** A device's report on a message. */
export type Report = { readonly name: string; readonly id: string } & (
  | { readonly type: "ready"; readonly value: unknown; readonly processingMs: number }
  | { readonly type: "acted"; readonly value: unknown; readonly atMs: number }
  | { readonly type: "failed"; readonly error: DeviceError }
);

/** A worker's request. A `poll` is answered with {@link Updates} once there are any, and confirms the previous ones. */
export type DeviceRequest =
  | { readonly devices: "poll"; readonly thread: number; readonly isFirst: boolean }
  | { readonly devices: "send"; readonly messages: readonly Outgoing[] };

/** What has happened since a worker's last poll. The worker also empties its heartbeat ring. */
export interface Updates {
  /** Agents that need a row. */
  readonly joining: string[];
  /** Rows whose entry in the `ConnectionTable` has changed. */
  readonly changed: number[];
  readonly reports: Report[];
  /** All capability names of the mesh, by bit. */
  readonly capabilities: readonly string[];
  readonly isStopping: boolean;
  /** The memory of the heartbeat ring; only for a first poll. */
  readonly ring: SharedArrayBuffer | undefined;
}

/** Whether a worker's request to main is about devices. */
export function isDeviceRequest(request: unknown): request is DeviceRequest {
  return (request as DeviceRequest).devices !== undefined;
}
