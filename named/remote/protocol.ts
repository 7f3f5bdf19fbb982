/** What the hub on main and a worker tell each other about joined agents, in batches over the worker's RPC. */
import type { Delivery } from "../../api/named/devices.ts";

/** What a worker knows of a remote kind. The join token stays on main. */
export interface RemoteKindSettings {
  readonly name: string;
  readonly idleMs: number;
  readonly atMostOnce?: readonly string[] | undefined;
  /** The index of its impedance class. */
  readonly classIndex?: number | undefined;
  /** Its actions become levels of MQTT topics. So do its keys, each as one level or as several. */
  readonly keyLevels?: "one" | "several" | undefined;
  /** Nothing announces its devices, so the hub is told of a message for one that is offline. */
  readonly joinsWhenCalled?: boolean | undefined;
}

// Batches are flat arrays, because copying an object between threads costs as much as a dozen numbers.

/**
 * Four items for each message: its row, the connection that the row shows, the delivery or the id to cancel, and the
 * time to prepare, or 0. That time is the only part of an operation's delivery that its agents do not share.
 * The connection 0 comes with the name of a device that `joinsWhenCalled`.
 */
export type Outgoing = (number | Delivery | string)[];
export const OUTGOING_ITEMS = 4;

/** What a device reports of a message. */
export const ReportType = { READY: 0, ACTED: 1, FAILED: 2, CANCELLED: 3 } as const;

/**
 * Six items for each report: its type, the row, the name's hash, the id (0 for that of the report before), the value or
 * error, and a time in ms.
 */
export type Reports = unknown[];
export const REPORT_ITEMS = 6;

/** A worker's request. A `poll` is answered with {@link Updates} once there are any, and confirms the previous ones. */
export type DeviceRequest =
  | { readonly type: "poll devices"; readonly thread: number; readonly isFirst: boolean }
  | {
      readonly type: "send to devices";
      readonly messages: Outgoing;
      readonly buffers: Uint8Array[];
    };

/** What has happened since a worker's last poll. The worker also empties its heartbeat ring. */
export interface Updates {
  /** Agents that need a row. */
  readonly joining: string[];
  /** Rows whose entry in the `ConnectionTable` has changed. */
  readonly changed: number[];
  readonly reports: Reports;
  /** Those in the reports. */
  readonly buffers: Uint8Array[];
  /** All capability names of the mesh, by bit. */
  readonly capabilities: readonly string[];
  readonly isStopping: boolean;
  /** The memory of the heartbeat ring; only for a first poll. */
  readonly ring: SharedArrayBuffer | undefined;
}

/** Whether a key or action can be one level of an MQTT topic. A broker disconnects a client for control characters. */
export function isTopicLevel(text: string): boolean {
  return /^[^/+#\p{Cc}\p{Cs}\p{Noncharacter_Code_Point}]{1,512}$/u.test(text);
}
