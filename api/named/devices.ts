/** Joined agents: named agents whose behavior runs on a device. All times here are of the mesh clock. */
import type { ImpedanceClass } from "../../coordination/topology/impedance-class.ts";
import type { CallTicket } from "./client-port.ts";
import type { Kind } from "./kind.ts";
import type { MqttOptions } from "./mqtt.ts";

/** A kind whose agents join from outside. */
export interface RemoteKindOptions {
  /**
   * The secret with which a device enrols its key. By default the mesh makes one, which it keeps
   * in the data directory if it has one; see {@link DeviceHub.kinds}.
   */
  readonly joinToken?: string | undefined;
  /**
   * The capabilities that its devices may claim. By default any that no other agent's module or kind lists. On several
   * nodes only listed ones are granted.
   */
  readonly capabilities?: readonly string[] | undefined;
  /** The kinds that its devices may call. By default those of the `kinds` module, and no remote kind. */
  readonly calls?: readonly string[] | undefined;
  /** How long an offline device stays listed, and a message without a deadline waits for it, ms. Default 600,000. */
  readonly idleMs?: number | undefined;
  /** Devices that may enrol their keys. Default 100,000. */
  readonly maxDevices?: number | undefined;
  /**
   * Actions that are not sent again if the device or the mesh restarts before the device has reported. The call then
   * fails with MESH_CALL_UNCERTAIN. Other actions are begun up to three times.
   */
  readonly atMostOnce?: readonly string[] | undefined;
  /**
   * The class by which its devices are scored, reported and selected. By default they count as CLASS_A_EDGE, and no
   * class selects them.
   */
  readonly impedanceClass?: ImpedanceClass | undefined;
  /**
   * A kind of the `kinds` module. Its agent with the device's key gets one-way calls of `online()`, `offline()` and,
   * from MQTT, `report(value)`, if it has those actions.
   */
  readonly twin?: string | undefined;
  /** Its devices are reached through an MQTT broker, instead of the join protocol. Requires the package `mqtt`. */
  readonly mqtt?: MqttOptions | undefined;
}

/** A remote kind with its defaults. */
export interface RemoteKind extends RemoteKindOptions {
  readonly name: string;
  readonly joinToken: string;
  readonly idleMs: number;
}

/**
 * The type of a remote kind for `createMesh`, from its actions as callers see them. The client's `DeviceActions`
 * gives the handlers for it.
 *
 * @example
 * await createMesh<{ lamp: DeviceKind<{ flash(color: string): number }> }>({ remoteKinds: { lamp: {} } });
 */
export type DeviceKind<Actions> = Kind<
  unknown,
  {
    [Name in keyof Actions]: Actions[Name] extends (...args: infer Args) => infer Result
      ? (ctx: never, ...args: Args) => Result
      : never;
  }
>;

/** A message for a device. It has either `action` and `args`, or `payload`. */
export interface Delivery {
  /** The same each time the message is sent, so that the device can handle it once. */
  readonly id: string;
  readonly action?: string | undefined;
  readonly args?: readonly unknown[] | undefined;
  readonly payload?: unknown;
  /** The agent that sent it; absent for a message from outside the mesh. */
  readonly from?: string | undefined;
  /** Whether the device acts after it is READY, and reports that. */
  readonly act: boolean;
  /** T, ms; absent if the device acts at once. */
  readonly atMs?: number | undefined;
  /** When the device begins to prepare, ms; absent for at once. Only a session that `schedules` gets one. */
  readonly prepareAtMs?: number | undefined;
  /** The device begins nothing after this time, ms. */
  readonly untilMs?: number | undefined;
  /** It begins when the earlier messages have ended, except timed and urgent ones. Only for a session that `queues`. */
  readonly queued?: boolean | undefined;
  /** It is an operation's, so other devices may be about to get it too. */
  readonly isShared?: boolean | undefined;
  /** It has priority 3, and begins even if the device is busy. */
  readonly urgent?: boolean | undefined;
}

/** What a device's handler threw. */
export interface DeviceError {
  readonly message: string;
  readonly name?: string | undefined;
  readonly code?: string | undefined;
  /** Where it was thrown, as lines of a JavaScript stack. */
  readonly stack?: string | undefined;
}

/** The estimate of a device's clock. */
export interface DeviceClock {
  /** The device's monotonic clock minus the mesh clock, ms. */
  readonly offsetMs: number;
  /** Maximum error of the offset, ms. */
  readonly boundMs: number;
  /** How much faster the device's clock runs, parts per million. */
  readonly driftPpm: number;
}

/** The transport's side of one joined agent. It need not keep messages: the mesh sends them again after each attach. */
export interface DeviceSession {
  /** The device obeys `prepareAtMs`, so it gets a timed message at once. Otherwise it gets it when it should prepare. */
  readonly schedules?: boolean | undefined;
  /** The device obeys `queued`, so it gets one-way calls before it has finished the earlier ones. */
  readonly queues?: boolean | undefined;
  /** Differs once the device has restarted, and so has forgotten the ids of its messages. */
  readonly instance?: string | undefined;
  /** Throws if the message cannot be encoded, which fails that message. */
  deliver(delivery: Delivery): void;
  /** The device must not act on this message. Call the link's `cancelled` once it is known to have got this. */
  cancel(id: string): void;
  /** Another session has attached under this name, and this one's link is detached. */
  replaced(): void;
  clock(): DeviceClock | undefined;
}

/** The options of a device's call. */
export interface DeviceCallOptions {
  readonly timeoutMs?: number | undefined;
  readonly oneWay?: boolean | undefined;
  /** Its session need only be unique to the device. */
  readonly ticket?: CallTicket | undefined;
  /** For a call by a handler: whether that is still running. A deadlock then rejects with MESH_ASK_CYCLE. */
  readonly isHandlerWaiting?: (() => boolean) | undefined;
}

/** The mesh's side of one joined agent. Once it is detached, it ignores reports and rejects calls. */
export interface DeviceLink {
  /** The capabilities that were granted. */
  readonly capabilities: readonly string[];
  /** Keeps the agent online. `latencyMs` is one way; NaN stands for an unknown time. Allocates nothing. */
  heartbeat(latencyMs: number, processingMs: number, queueDepth: number): void;
  /** The device's READY answer. */
  ready(id: string, value: unknown, processingMs?: number): void;
  /** The device began to act at `atMs`, or at an unknown time if that is NaN, and has finished. */
  acted(id: string, atMs: number, value: unknown): void;
  failed(id: string, error: DeviceError): void;
  /** The device has got the cancellation of a message. */
  cancelled(id: string): void;
  /** Makes the mesh deliver the unfinished messages again, so that their times can be converted again. */
  resend(): void;
  /** Calls a named agent for the device. Rejects with MESH_FORBIDDEN unless the kind's `calls` allows it. */
  call(
    kind: string,
    key: string,
    action: string,
    args: readonly unknown[],
    options?: DeviceCallOptions,
  ): Promise<unknown>;
  /** The agent is offline from now on. */
  detach(): void;
}

/** Where transports attach the devices that they have authenticated. */
export interface DeviceHub {
  /** The remote kinds by name, with their join tokens. */
  readonly kinds: ReadonlyMap<string, RemoteKind>;
  /** A device that misses three heartbeats of this period is offline, ms. */
  readonly heartbeatMs: number;
  /** The devices' heartbeats that this node's workers have applied to rows. */
  readonly heartbeats: number;
  /**
   * Resolves when `kind:key` is active. Rejects with MESH_UNKNOWN_KIND, with InvalidOptionError for a key or capability,
   * and with MESH_DEVICE_UNAVAILABLE if it may succeed later.
   */
  attach(
    kind: string,
    key: string,
    capabilities: readonly string[],
    session: DeviceSession,
  ): Promise<DeviceLink>;
  /** Calls the listener when the mesh has drained and stops. Returns a function that removes it. */
  onStop(listener: () => void): () => void;
}
