/** The boundary between the mesh and what is known about a firmware's topics and payloads. */
import type { Tags } from "../../../../base/api/named/device-access.ts";
import type { MqttCommand } from "../../../../base/api/named/mqtt.ts";

/** What a firmware tells the mesh about its devices. */
export interface Home {
  /**
   * Enrols a device, or changes its presence. A device may announce itself before it has subscribed to its commands, so
   * it goes online only after `waitMs`, or at its next message.
   */
  presence(key: string, isOnline: boolean, waitMs?: number): void;
  remove(key: string): void;
  /** The tags of all devices, by key. Their `id` stays the same when a device is renamed. */
  describe(devices: ReadonlyMap<string, Tags>): void;
  /** A message that may answer a command. */
  reply(key: string, reply: Reply, isRetained: boolean): void;
  /** Fails the oldest command that has set or asked for this field. */
  reject(key: string, field: string, reason: string): void;
  /** Calls `report(...args)` of the device's twin. */
  report(key: string, ...args: unknown[]): void;
  /** Warns once that the device is left out. */
  leaveOut(key: string, reason: string): void;
}

/** A message on a reply topic. */
export interface Reply {
  readonly value: unknown;
  /** The last level of its topic. */
  readonly level?: string | undefined;
  /** It can answer only this action, in any case. */
  readonly action?: string | undefined;
}

/** What a message means for a command. */
export interface Answer {
  readonly value?: unknown;
  /** Why the device has refused the command. */
  readonly error?: string | undefined;
  /** It is the answer unless another follows within this time, ms. */
  readonly waitMs?: number | undefined;
  /** The device sends it as soon as it has the command, so it measures the network. */
  readonly isPrompt?: boolean | undefined;
}

/** A command as it is published. */
export interface Exchange {
  readonly topic: string;
  /** Undefined for a message that is no answer. `before` is the last one before the command. */
  read(reply: Reply, before: unknown): Answer | undefined;
  /** For a command that the firmware does not answer: the time to wait for an error, ms. */
  readonly silentMs?: number | undefined;
  /** For a device that may have nothing to report: what to do if no answer has come soon. `latest` is its last message. */
  onSilence?(latest: unknown): FollowUp | undefined;
  /** See {@link Home.reject}. */
  readonly fields?: readonly string[];
}

/** The answer to take, or a message that makes the device report. */
export type FollowUp =
  { readonly value: unknown } | { readonly topic: string; readonly payload: string };

/** The topics and payloads of one kind's devices. */
export interface Firmware {
  /** The subscriptions. */
  readonly filters: readonly string[];
  /** Throws for a message that has to be ignored. */
  onMessage(topic: string, payload: Buffer, isRetained: boolean): void;
  /** The connection to the broker has ended, and all devices are offline. */
  onLost?(): void;
  /** Throws for a command that cannot be sent. */
  exchange(command: MqttCommand): Exchange;
}
