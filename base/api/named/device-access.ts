/** How devices get into a mesh: their keys, and their connections. */
import type { CloseReason } from "../protocol/frames.ts";
import type { DeviceClock, DeviceHub } from "./devices.ts";
import type { Services } from "./services.ts";

/** The enrolled key of a device. */
export interface DeviceKey {
  /** The device's address, `kind:key`. */
  readonly address: string;
  /** The device's Ed25519 public key, as hex. */
  readonly publicKey: string;
  /** When this key was enrolled, ms since the epoch. */
  readonly enrolledMs: number;
  /** `rotating`: the key is valid, and the device has been asked for a new one. */
  readonly state: "valid" | "rotating" | "revoked";
}

/** One page of a kind's keys. */
export interface DeviceKeyQuery {
  /** The last address of the previous page. */
  readonly after?: string | undefined;
  /** Maximum keys on the page. Default 100. */
  readonly limit?: number | undefined;
}

/**
 * The keys of devices, by address. A change resolves once it is stored. It reaches a connected device at once, or within
 * about a second on another node. Changes reject with MESH_UNKNOWN_ACTOR for an address without a key, and every call
 * can reject with MESH_STORE.
 */
export interface DeviceKeys {
  /** The key of a device; undefined if the device has not enrolled. */
  get(address: string): Promise<DeviceKey | undefined>;
  /** Lists one page of a kind's keys, in the store's order of addresses. */
  list(kind: string, query?: DeviceKeyQuery): Promise<readonly DeviceKey[]>;
  /** Enrolled devices by kind, revoked ones included. */
  counts(): Promise<Record<string, number>>;
  /** Disconnects the device. Its key is never accepted again, and its address is blocked until `forget` or `rotate`. */
  revoke(address: string): Promise<DeviceKey>;
  /**
   * Asks the device for a new key, now or at its next join. With `publicKey` (hex), replaces the key at once instead.
   * Rejects with InvalidOptionError if that key is weak or in use, or is missing for a revoked device.
   */
  rotate(
    address: string,
    options?: { readonly publicKey?: string | undefined },
  ): Promise<DeviceKey>;
  /** Disconnects the device and frees its address, which the join token can then enrol again. */
  forget(address: string): Promise<DeviceKey>;
}

/** Up to 16 labels of a device, by which `find` and `where` select it. */
export type Tags = Readonly<Record<string, string | number | boolean>>;

/** The tags of devices, by address. Every call can reject with MESH_STORE. */
export interface DeviceTags {
  get(address: string): Promise<Tags>;
  /**
   * Sets tags that override the device's own; `null` removes such a tag. Resolves to all its tags, once they are stored.
   * Rejects with MESH_UNKNOWN_ACTOR for a device that has never joined, and for a value that cannot be an index field.
   */
  set(address: string, tags: Readonly<Record<string, Tags[string] | null>>): Promise<Tags>;
}

/** An ordered connection to a device, which may be lost at any time. */
export interface DeviceTransport {
  send(text: string): void;
  /** Ends the connection once everything sent so far has gone out. `code` is the WebSocket close code for `reason`. */
  close(code: number, reason: CloseReason): void;
  /** Bytes that were sent but that the network has not accepted yet. */
  readonly bufferedBytes: number;
  /** Total bytes received so far; only for a transport on which a frame can arrive in parts. */
  readonly receivedBytes?: number;
  /** Stops and resumes reading from the device. Frames that still arrive are handled. */
  pause(): void;
  resume(): void;
}

/** The mesh's end of one connection. No method throws. */
export interface DeviceConnection {
  /** Handles one frame. The bytes are not kept. */
  receive(bytes: Uint8Array): void;
  /** Tells the device the reason, and closes the transport. */
  close(reason: CloseReason, message: string): void;
  /** The transport has ended. */
  closed(): void;
}

/** The connections of one node. */
export interface DeviceEndpointStatus {
  readonly connections: number;
  readonly maxConnections: number;
  /** Agents that have joined on them. */
  readonly agents: number;
  /**
   * The measured time per connection for sending one message to all devices, ms. The earliest possible T allows for it.
   */
  readonly frameMs: number;
  /** Since the start: refused agents and connections that the mesh closed, by reason. */
  readonly refusals: Readonly<Partial<Record<CloseReason, number>>>;
}

/** An agent that is connected to this node and sends heartbeats. */
export interface OnlineDevice {
  readonly address: string;
  /** One-way latency to the device, ms. */
  readonly latencyMs: number;
  readonly clock: DeviceClock | undefined;
}

/** A device that is known at its MQTT broker. It has no key and no connection to the endpoint. */
export interface MqttDeviceStatus {
  readonly address: string;
  readonly isOnline: boolean;
  /** One-way latency, ms. Undefined unless the device is online and has replied to this node. */
  readonly latencyMs: number | undefined;
}

/** Speaks the join protocol over any transport. */
export interface DeviceEndpoint {
  /** Accepts a connection. It may be closed at once, if the mesh is full or stopping. */
  open(transport: DeviceTransport): DeviceConnection;
  status(): DeviceEndpointStatus;
  online(): Iterable<OnlineDevice>;
}

/** The devices of a mesh that has `remoteKinds`. */
export interface Devices extends DeviceHub {
  readonly keys: DeviceKeys;
  readonly tags: DeviceTags;
  readonly endpoint: DeviceEndpoint;
  /** Absent unless a kind has `http`. */
  readonly services?: Services | undefined;
  /** The devices of all kinds with `mqtt`, whichever node serves them. */
  listMqtt(): Promise<MqttDeviceStatus[]>;
}
