/** Joined agents: named agents whose behavior runs on a device. All times here are of the mesh clock. */

import type { ImpedanceClass } from "../../coordination/topology/impedance-class.ts";
import type { ConflictDetail } from "../actor/result.ts";
import type { CallTicket } from "./client-port.ts";
import type { Kind } from "./kind.ts";
import type { MqttOptions } from "./mqtt.ts";
import type { DockerOptions, ServiceOptions } from "./services.ts";

/** A kind whose agents join from outside. */
export interface RemoteKindOptions {
  /**
   * The secret with which a device enrols its key. By default the mesh makes one, which it keeps
   * in the data directory if it has one, and with `nodes` in the `store`; see {@link DeviceHub.kinds}.
   */
  readonly joinToken?: string | undefined;
  /**
   * The capabilities that devices of this kind may claim. By default, any that no other agent's module or kind lists.
   * With several nodes, only the listed ones are granted.
   */
  readonly capabilities?: readonly string[] | undefined;
  /**
   * Whether `all`, a sector, a cluster and a task without `to` select these devices. By default they do only in a mesh
   * without fixed agents; in any other, results count the devices in `leftOut`. Services are never selected that way.
   */
  readonly all?: boolean | undefined;
  /** The kinds that these devices may call. A kind's `allow` is not asked for a device. Default: the kinds without `allow`, and no remote kind. */
  readonly calls?: readonly string[] | undefined;
  /** How long an offline device stays listed, and a message without a deadline waits for it, ms. Default 600,000. */
  readonly idleMs?: number | undefined;
  /** Maximum number of devices that may enrol their keys. Default 100,000. */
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
   * The name of a kind in the `kinds` module that mirrors these devices. Its agent with the same key as a device gets
   * one-way calls of `online()`, `offline()` and, from MQTT, `report(value)`, if it has those actions.
   */
  readonly twin?: string | undefined;
  /** Its devices are reached through an MQTT broker, instead of the join protocol. Requires the package `mqtt`. */
  readonly mqtt?: MqttOptions | undefined;
  /**
   * Its members are these ordinary HTTP services, and nothing can join it. A call is a POST, and is never sent twice, as
   * if every action were in `atMostOnce`.
   */
  readonly http?: ServiceOptions | undefined;
  /** Its members are the containers of this machine's Docker engine. They are watched, and take no calls. Requires a single node. */
  readonly docker?: DockerOptions | undefined;
}

/** Whether a kind's agents are services or containers, which the mesh watches and which do not join. */
export function hasMembers(kind: RemoteKindOptions | undefined): boolean {
  return (kind?.http ?? kind?.docker) !== undefined;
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
  /** When the device should begin to prepare, ms; absent for at once. Set only if the session has `schedules`. */
  readonly prepareAtMs?: number | undefined;
  /** The device begins nothing after this time, ms. */
  readonly untilMs?: number | undefined;
  /**
   * The device starts this message only when earlier ones have ended, not counting timed and urgent ones. Set only if
   * the session has `queues`.
   */
  readonly queued?: boolean | undefined;
  /** The message belongs to an operation, so other devices may be about to get it too. */
  readonly isShared?: boolean | undefined;
  /** For a service: an earlier worker, process or node may have sent the message. */
  readonly isInherited?: boolean | undefined;
  /** For a service: a later process or node may deliver the message again. */
  readonly isDurable?: boolean | undefined;
  /** For a service: identifies the request, if several messages may carry it. */
  readonly requestKey?: RequestKey | undefined;
  /** No caller waits for the message's outcome. */
  readonly isOneWay?: boolean | undefined;
  /** The message has priority 3, and the device starts it even if it is busy. */
  readonly urgent?: boolean | undefined;
}

/** Identifies a request to a service across the attempts of its caller. */
export interface RequestKey {
  readonly id: string;
  /** When the key was made, ms since the epoch. */
  readonly createdMs: number;
  /** An earlier message may have carried this request. */
  readonly isRepeat?: boolean | undefined;
}

/** What a device's handler threw. */
export interface DeviceError {
  readonly message: string;
  readonly name?: string | undefined;
  readonly code?: string | undefined;
  /** The HTTP status with which a service answered. */
  readonly status?: number | undefined;
  /** Where it was thrown, as lines of a JavaScript stack. */
  readonly stack?: string | undefined;
  /** Set if the answer is CONFLICT. The caller then gets MESH_CONFLICT instead of this error. */
  readonly conflict?: ConflictDetail | undefined;
  /** The message was refused before any work began, so a task returns to the queue. */
  readonly notBegun?: boolean | undefined;
  /** With `notBegun`: for how long the agent asks to be sent no task, ms. */
  readonly retryAfterMs?: number | undefined;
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
  /**
   * The device waits for `prepareAtMs` itself, so it is sent a timed message at once. Otherwise the mesh holds the
   * message until the device should prepare.
   */
  readonly schedules?: boolean | undefined;
  /** The device obeys `queued`, so it gets one-way calls before it has finished the earlier ones. */
  readonly queues?: boolean | undefined;
  /** Identifies the device's process. It changes when the device restarts, and so forgets the ids of its messages. */
  readonly instance?: string | undefined;
  /** Throws if the message cannot be encoded, which fails that message. */
  deliver(delivery: Delivery): void;
  /**
   * Tells the device not to act on this message. Call the link's `cancelled` once the device is known to have been
   * told.
   */
  cancel(id: string): void;
  /** Another session has attached under this name, and this one's link is detached. */
  replaced(): void;
  clock(): DeviceClock | undefined;
}

/** The options of a device's call. */
export interface DeviceCallOptions {
  readonly timeoutMs?: number | undefined;
  readonly oneWay?: boolean | undefined;
  /** Identifies the call if it is resent. The ticket's session need only be unique within the device. */
  readonly ticket?: CallTicket | undefined;
  /**
   * For a call made by one of the device's handlers: whether that handler is still running. If it is, a call that would
   * deadlock rejects with MESH_ASK_CYCLE.
   */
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
  /** Number of device heartbeats that this node's workers have processed. */
  readonly heartbeats: number;
  /**
   * Attaches a device, and resolves when the agent `kind:key` is active. Rejects with MESH_UNKNOWN_KIND, with
   * InvalidOptionError for an invalid key or capability, and with MESH_DEVICE_UNAVAILABLE if a later attempt may
   * succeed.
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
