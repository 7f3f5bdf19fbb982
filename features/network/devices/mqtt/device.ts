import { thrownMessage } from "../../../../base/api/actor/error-details.ts";
import { MeshError } from "../../../../base/api/actor/errors.ts";
import type { Clock } from "../../../../base/api/actor/ports.ts";
import type { Delivery, DeviceLink, DeviceSession } from "../../../../base/api/named/devices.ts";
import type { MqttCommand, MqttOptions } from "../../../../base/api/named/mqtt.ts";
import { evictOldest } from "../../../../base/coordination/primitives/bounded-map.ts";
import type { Scheduler } from "../../../../base/platform/scheduler.ts";
import type { Answer, Exchange, Firmware, Reply } from "./firmware.ts";
import { encodePayload } from "./payloads.ts";

const REPLY_TIMEOUT_MS = 10_000;
/** The wait for an answer before a firmware may follow up on a command, ms. */
const SILENCE_MS = 1500;
/** The delay is learned from this many recent replies. */
const SAMPLES = 9;
/** A slower reply has waited for the device's work or for a lost packet, and says nothing about the delay, ms. */
const MAX_ROUND_TRIP_MS = 1000;
/** Finished commands whose outcomes are kept, for when the mesh sends one again. */
const REMEMBERED = 32;
/** A longer wait for T is cut into parts, ms. */
const MAX_TIMER_MS = 60_000;

/** What the devices of a kind share. */
export interface MqttPorts {
  readonly options: MqttOptions;
  readonly firmware: Firmware;
  readonly clock: Clock;
  readonly later: Scheduler;
  publish(topic: string, payload: string | Buffer): void;
}

interface Command extends MqttCommand {
  readonly delivery: Delivery;
  readonly exchange: Exchange;
  readonly payload: string | Buffer;
  /** Undefined until it is published. */
  sentMs?: number;
  /** The last message before that. */
  before?: unknown;
  /** Of its first reply that measures the network. */
  roundTripMs?: number;
  /** Its reply may now answer the follow-up, and so measures nothing. */
  isFollowedUp?: boolean;
  /** The last message that was not taken for its reply. */
  ignored?: unknown;
  cancelTimer?: () => void;
}

type Report = (link: DeviceLink) => void;

/** Does for an MQTT device what a client does for itself: handles each id once, waits for T, and reports. */
export class MqttDevice implements DeviceSession {
  readonly schedules = true;
  readonly key: string;
  isOnline = false;
  /** Set while it has announced itself, but may not have subscribed yet. */
  cancelWait: (() => void) | undefined;
  /** Resolves when its twin has been sent the reports so far. */
  reported: Promise<void> = Promise.resolve();
  /** Set while this node serves it. */
  link: DeviceLink | undefined;
  /** Set while it is being attached. */
  attaching: Promise<void> | undefined;
  readonly #ports: MqttPorts;
  readonly #open = new Map<string, Command>();
  readonly #finished = new Map<string, Report>();
  readonly #roundTripsMs: number[] = [];
  /** One way, ms; 0 before its first reply. */
  #delayMs = 0;
  #previous: unknown;

  constructor(key: string, ports: MqttPorts) {
    this.key = key;
    this.#ports = ports;
  }

  /** One way, ms; undefined unless this node serves it and has had a reply. */
  get latencyMs(): number | undefined {
    return this.#roundTripsMs.length > 0 && this.link !== undefined ? this.#delayMs : undefined;
  }

  deliver(delivery: Delivery): void {
    const { key, link } = this;
    const { id, act, payload } = delivery;
    if (link === undefined) return;
    if (this.#finished.has(id)) return void this.#finished.get(id)?.(link);
    const [action, argument] =
      delivery.action === undefined ? [payload].flat() : [delivery.action, delivery.args?.[0]];
    // A cascade without a message asks only for the report.
    if (act && (action ?? undefined) === undefined)
      return void link.acted(id, delivery.atMs ?? this.#ports.clock.nowMs(), undefined);
    if (typeof action !== "string")
      throw new MeshError("MESH_UNKNOWN_ACTION", "an MQTT device needs an action");
    const call = { key, action, argument };
    const exchange = this.#ports.firmware.exchange(call);
    const command = { ...call, delivery, exchange, payload: encodePayload(argument) };
    if (act) link.ready(id, undefined, 0);
    if (this.#open.get(id)?.sentMs !== undefined) return;
    this.#drop(id);
    this.#open.set(id, command);
    this.#publishInTime(command);
  }

  cancel(id: string): void {
    const command = this.#open.get(id);
    // It is too late for a timed command that has been published.
    if (command?.sentMs !== undefined && command.delivery.atMs !== undefined) return;
    // If its reply is lost, a command that stayed open would take that of each retry.
    this.#drop(id);
    this.link?.cancelled(id);
  }

  replaced(): void {
    this.detach();
  }

  clock(): undefined {
    return undefined;
  }

  heartbeat(): void {
    this.link?.heartbeat(this.#delayMs, 0, 0);
  }

  /** This node no longer serves it. The mesh sends the unpublished commands again, to the node that does next. */
  detach(): void {
    for (const [id, { sentMs }] of this.#open) if (sentMs === undefined) this.#drop(id);
    this.link?.detach();
    this.link = undefined;
  }

  /** Detaches, and ends all timers. */
  close(): void {
    this.cancelWait?.();
    for (const id of this.#open.keys()) this.#drop(id);
    this.detach();
  }

  /** A retained message is no answer, but says what the state was. */
  onReply(reply: Reply, isRetained: boolean): void {
    this.#previous = reply.value;
    for (const command of isRetained ? [] : this.#published()) {
      if (reply.action && reply.action.toLowerCase() !== command.action.toLowerCase()) continue;
      try {
        const answer = this.#read(command, reply);
        if (answer === undefined) command.ignored = reply.value;
        else if (this.#take(command, answer)) return;
      } catch (error) {
        this.#fail(command, "MESH_MQTT", `mqtt.match threw: ${thrownMessage(error, 500)}`);
      }
    }
  }

  /** Fails the oldest command with this field, to which a command may have added an endpoint's name. */
  onRejected(field: string, error: string): void {
    const command = this.#published().find(({ exchange }) =>
      exchange.fields?.some((each) => `${each}_`.startsWith(`${field}_`)),
    );
    if (command !== undefined) this.#take(command, { error });
  }

  /** Oldest first. */
  #published(): Command[] {
    const published = [...this.#open.values()].filter(({ sentMs }) => sentMs !== undefined);
    return published.sort((a, b) => (a.sentMs as number) - (b.sentMs as number));
  }

  #read(command: Command, reply: Reply): Answer | undefined {
    const { match } = this.#ports.options;
    const { key, action, argument } = command;
    const answer = command.exchange.read(reply, command.before);
    if (match === undefined || answer?.error !== undefined) return answer;
    const isAnswer = match === "next" || match(reply.value, { key, action, argument });
    return isAnswer ? { value: reply.value, isPrompt: answer?.isPrompt ?? true } : undefined;
  }

  /** Whether the answer has ended the command. */
  #take(command: Command, { value, error, waitMs = 0, isPrompt }: Answer): boolean {
    const { clock, later, options } = this.#ports;
    const elapsedMs = clock.nowMs() - (command.sentMs as number);
    if (isPrompt && !command.isFollowedUp && elapsedMs <= MAX_ROUND_TRIP_MS)
      command.roundTripMs ??= elapsedMs;
    if (error !== undefined) {
      const text = `${command.exchange.topic} was rejected: ${error.slice(0, 500)}`;
      this.#fail(command, "MESH_COMMAND_REJECTED", text);
    } else if (waitMs === 0) this.#answer(command, value);
    else {
      const leftMs = Math.max(0, (options.replyTimeoutMs ?? REPLY_TIMEOUT_MS) - elapsedMs);
      command.cancelTimer?.();
      command.cancelTimer = later(Math.min(waitMs, leftMs), () => this.#answer(command, value));
    }
    return waitMs === 0;
  }

  #publishInTime(command: Command): void {
    const { clock, later, publish } = this.#ports;
    const nowMs = clock.nowMs();
    const { atMs = nowMs, untilMs = nowMs } = command.delivery;
    const waitMs = Math.min(atMs - this.#delayMs - nowMs, MAX_TIMER_MS);
    if (waitMs >= 1) command.cancelTimer = later(waitMs, () => this.#publishInTime(command));
    else if (nowMs > untilMs) this.#fail(command, "MESH_EXPIRED", "the message has expired");
    else {
      const { topic, silentMs } = command.exchange;
      command.sentMs = nowMs;
      command.before = this.#previous;
      publish(topic, command.payload);
      if (silentMs !== undefined) this.#take(command, { waitMs: silentMs });
      else this.#awaitReply(command);
    }
  }

  #awaitReply(command: Command): void {
    const { later, options, publish } = this.#ports;
    const { replyTimeoutMs = REPLY_TIMEOUT_MS, match } = options;
    const silenceMs = Math.min(SILENCE_MS, replyTimeoutMs / 2);
    command.cancelTimer = later(silenceMs, () => {
      const next = match === undefined ? command.exchange.onSilence?.(this.#previous) : undefined;
      if (next !== undefined && "value" in next) return this.#answer(command, next.value);
      command.cancelTimer = later(replyTimeoutMs - silenceMs, () =>
        this.#timeOut(command, replyTimeoutMs),
      );
      if (next === undefined) return;
      command.isFollowedUp = true;
      publish(next.topic, next.payload);
    });
  }

  #timeOut(command: Command, afterMs: number): void {
    const ignored = JSON.stringify(command.ignored)?.slice(0, 200);
    const hint = ignored === undefined ? "" : `. If ${ignored} was its reply, set mqtt.match`;
    const text = `${command.exchange.topic} had no reply within ${afterMs} ms (replyTimeoutMs); it may have run${hint}`;
    this.#fail(command, "MESH_TIMEOUT", text);
  }

  /** Without a round trip, the time of the act is unknown: NaN. */
  #answer({ delivery: { id, act }, sentMs = 0, roundTripMs }: Command, value: unknown): void {
    const samples = this.#roundTripsMs;
    if (roundTripMs !== undefined && samples.push(roundTripMs) > SAMPLES) samples.shift();
    // The lower quartile: a reply may wait in the broker or for this thread, which says nothing about a command.
    this.#delayMs = (samples.toSorted((a, b) => a - b)[samples.length >> 2] ?? 0) / 2;
    const actedMs = sentMs + (roundTripMs ?? Number.NaN) / 2;
    this.#finish(id, (link) => (act ? link.acted(id, actedMs, value) : link.ready(id, value, 0)));
    this.heartbeat();
  }

  #fail({ delivery: { id } }: Command, code: string, message: string): void {
    this.#finish(id, (link) => link.failed(id, { code, message }));
  }

  #finish(id: string, report: Report): void {
    this.#drop(id);
    evictOldest(this.#finished.set(id, report), REMEMBERED);
    if (this.link !== undefined) report(this.link);
  }

  #drop(id: string): void {
    this.#open.get(id)?.cancelTimer?.();
    this.#open.delete(id);
  }
}
