/** The batched messages about devices between a worker and the hub, which has the devices' connections on main. */
import type { Delivery } from "../../../base/api/named/devices.ts";

/** What a worker knows of a remote kind. The join token stays on main. */
export interface RemoteKindSettings {
  readonly name: string;
  readonly idleMs: number;
  readonly atMostOnce?: readonly string[] | undefined;
  readonly all?: boolean | undefined;
  /** The index of its impedance class. */
  readonly classIndex?: number | undefined;
  /** Set for MQTT devices, whose actions and keys become topic levels. Says whether a key is one level or several. */
  readonly keyLevels?: "one" | "several" | undefined;
  /**
   * The kind's devices do not announce themselves, so the hub is told about a message even if its device is offline.
   */
  readonly joinsWhenCalled?: boolean | undefined;
  /** Set for a kind of HTTP services: its members, by key. Their URLs and headers stay on main. A reload replaces them. */
  members?: Members | undefined;
}

/** The services of a kind, by key. */
export type Members = Readonly<Record<string, MemberSettings>>;

/** What a worker knows of one service. */
export interface MemberSettings {
  readonly capabilities: readonly string[];
  /** The index of the impedance class that it or its kind declares. */
  readonly classIndex?: number | undefined;
  /** Its URL is `tcp://`, so it takes no calls. */
  readonly isWatchedOnly?: true | undefined;
}

/** A timed request leaves for its service at most this long before T, ms. Until then, it is safe to send it again. */
export const MAX_SERVICE_LEAD_MS = 1000;

/** The service with this key; undefined if the kind has no such member, or no services. */
export function memberOf(
  kind: RemoteKindSettings | undefined,
  key: string,
): MemberSettings | undefined {
  const members = kind?.members;
  return members !== undefined && Object.hasOwn(members, key) ? members[key] : undefined;
}

// Batches are flat arrays, because copying an object between threads costs as much as a dozen numbers.

/**
 * A flat list with four items for each message:
 * 1. the row;
 * 2. the number of the row's connection;
 * 3. the delivery, or the id of a message to cancel;
 * 4. the time to prepare, or 0. It is separate because all agents of an operation share the delivery.
 *
 * For an offline device of a kind with `joinsWhenCalled`, the connection is 0 and the third item is the device's name.
 */
export type Outgoing = (number | Delivery | string)[];
export const OUTGOING_ITEMS = 4;

/** What a device reports of a message. */
export const ReportType = { READY: 0, ACTED: 1, FAILED: 2, CANCELLED: 3 } as const;

/**
 * A flat list with six items for each report: its type, the row, the hash of the agent's name, the message's id (0
 * repeats the previous report's id), the value or error, and a time in ms.
 */
export type Reports = unknown[];
export const REPORT_ITEMS = 6;

/**
 * A worker's request to the hub. A poll is answered as soon as there are {@link Updates}, and acknowledges the previous
 * ones.
 */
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
  /** The Buffers within `reports`, listed so that the worker can restore their class after the copy between threads. */
  readonly buffers: Uint8Array[];
  /** All capability names of the mesh, by bit. */
  readonly capabilities: readonly string[];
  readonly isStopping: boolean;
  /** The members of each kind of services; only after a reload. */
  readonly members: ReadonlyMap<string, Members> | undefined;
  /** The memory of the heartbeat ring; only for a first poll. */
  readonly ring: SharedArrayBuffer | undefined;
}

/** Whether a key or action can be one level of an MQTT topic. A broker disconnects a client for control characters. */
export function isTopicLevel(text: string): boolean {
  return /^[^/+#\p{Cc}\p{Cs}\p{Noncharacter_Code_Point}]{1,512}$/u.test(text);
}
