import type {
  Delivery,
  DeviceClock,
  DeviceLink,
  DeviceSession,
} from "../../../base/api/named/devices.ts";
import { CallTable, type ResultSink } from "./call-table.ts";
import type { JoinConnection } from "./connection.ts";
import { encodeFrame } from "./frame-writer.ts";

/** A result lets it send the next call, so a device that awaits its calls is never a flood. */
const RESULT_CREDIT = 3;

/** One agent on one connection, from its `join` on. After the connection it is kept for a while, for its ticket. */
export class JoinedAgent implements DeviceSession, ResultSink {
  readonly slot: number;
  /** `kind:key` */
  readonly address: string;
  readonly instance: string;
  readonly schedules: boolean;
  readonly queues: boolean;
  readonly readsTypes: boolean;
  /** Undefined once it has left. */
  line: JoinConnection | undefined;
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

  constructor(line: JoinConnection, slot: number, address: string, instance: string) {
    this.line = line;
    this.slot = slot;
    this.address = address;
    this.instance = instance;
    this.schedules = line.schedules;
    this.queues = line.queues;
    this.readsTypes = line.readsTypes;
  }

  /** The table of calls, made on first use. */
  openCalls(): CallTable {
    this.calls ??= new CallTable();
    this.calls.sink = this;
    return this.calls;
  }

  deliver(delivery: Delivery): void {
    this.line?.deliver(this, delivery);
  }

  cancel(id: string): void {
    this.calls?.endHandler(id);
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
