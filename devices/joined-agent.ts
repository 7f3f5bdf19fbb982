import type { Delivery, DeviceClock, DeviceLink, DeviceSession } from "../api/named/devices.ts";
import type { CloseReason } from "../protocol/frames.ts";
import { CallTable, type ResultSink } from "./call-table.ts";
import type { ConnectionClock } from "./connection-clock.ts";
import { encodeFrame } from "./frame-writer.ts";
import { JSON_BYTES_PER_FRAME, MAX_FRAME_BYTES } from "./limits.ts";

/** What an agent needs of its connection. */
export interface AgentLine {
  /** Higher for a later connection. */
  readonly serial: number;
  readonly clock: ConnectionClock;
  /** The device obeys `prepareAt`. */
  readonly schedules: boolean;
  /** False if the clock is being measured again. The agent's messages are then resent, as they are if it changes. */
  convertsFor(agent: JoinedAgent, delivery?: Delivery): boolean;
  /** Tells the agent's link when the cancellation that was just sent has arrived. */
  confirmCancel(agent: JoinedAgent, id: string): void;
  /** Sends an encoded frame, and lets the device send `credit` more frames. */
  send(text: string, credit: number): void;
  /** The id of the next ping, whose echo the agent is told of. With `isUrgent`, that ping is sent at once. */
  confirmLater(agent: JoinedAgent, isUrgent: boolean): number;
  refuse(agent: JoinedAgent, reason: CloseReason, message: string): void;
}

/** Frames that a message lets its device send: two answers of the largest size. */
const MESSAGE_CREDIT = 2 * (2 + MAX_FRAME_BYTES / JSON_BYTES_PER_FRAME);
/** A result lets it send the next call, so a device that awaits its calls is never a flood. */
const RESULT_CREDIT = 3;

/** One agent on one connection, from its `join` on. After the connection it is kept for a while, for its ticket. */
export class JoinedAgent implements DeviceSession, ResultSink {
  readonly slot: number;
  /** `kind:key` */
  readonly address: string;
  readonly instance: string;
  readonly schedules: boolean;
  /** Undefined once it has left. */
  line: AgentLine | undefined;
  /** Undefined until it has joined. */
  link: DeviceLink | undefined;
  /** The key that it has proved, as hex. */
  publicKey = "";
  isRekeying = false;
  /** When its last heartbeat arrived, ms. */
  heardMs: number = Number.NaN;
  /** Empty if it has been used or withdrawn. */
  ticket = "";
  calls: CallTable | undefined;

  constructor(line: AgentLine, slot: number, address: string, instance: string) {
    this.line = line;
    this.slot = slot;
    this.address = address;
    this.instance = instance;
    this.schedules = line.schedules;
  }

  /** The table of calls, made on first use. */
  openCalls(): CallTable {
    this.calls ??= new CallTable();
    this.calls.sink = this;
    return this.calls;
  }

  deliver(delivery: Delivery): void {
    const { line, slot: agent } = this;
    if (line === undefined || !line.convertsFor(this, delivery)) return;
    const { id, action, args, payload, from, act, prepareAtMs, atMs, untilMs } = delivery;
    const [prepareAt, at, until] = [prepareAtMs, atMs, untilMs].map((ms) =>
      line.clock.toDevice(ms),
    );
    const text = encodeFrame(
      {
        type: "message",
        agent,
        id,
        action,
        args,
        payload,
        from,
        act: act || undefined,
        prepareAt,
        at,
        until,
      },
      args ?? payload,
    );
    line.send(text, MESSAGE_CREDIT);
  }

  cancel(id: string): void {
    this.line?.send(encodeFrame({ type: "cancel", agent: this.slot, id }), 0);
    this.line?.confirmCancel(this, id);
  }

  /** Sends `rotate` or `rekeyed`. */
  notify(type: "rotate" | "rekeyed"): void {
    this.line?.send(encodeFrame({ type, agent: this.slot }), 0);
  }

  sendResult(text: string, isUrgent: boolean): number {
    this.line?.send(`{"agent":${this.slot},${text.slice(1)}`, RESULT_CREDIT);
    return this.line?.confirmLater(this, isUrgent) ?? Number.POSITIVE_INFINITY;
  }

  replaced(): void {
    this.line?.refuse(this, "replaced", `${this.address} has joined on another connection`);
  }

  clock(): DeviceClock | undefined {
    return this.line?.clock.reading();
  }
}
