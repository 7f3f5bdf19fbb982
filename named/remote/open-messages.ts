import type { Delivery, DeviceError } from "../../api/named/devices.ts";
import type { DeviceRows } from "./device-rows.ts";
import type { Outgoing } from "./protocol.ts";

/** Cancellations that are remembered for one device, in case it has not got them. */
const MAX_CANCELS = 64;

/** A message that a device has not finished, with what it has reported so far. */
export class OpenMessage {
  delivery: Delivery;
  /** The device's next open message. It has one for its turn, and one for each operation that it holds. */
  next: OpenMessage | undefined = undefined;
  isReady = false;
  hasActed = false;
  /** That of the act, or else of READY. */
  value: unknown = undefined;
  processingMs: number = Number.NaN;
  actedMs: number = Number.NaN;
  error: DeviceError | undefined = undefined;

  constructor(delivery: Delivery) {
    this.delivery = delivery;
  }

  /** The device has nothing more to report. */
  get isEnded(): boolean {
    return this.hasActed || this.error !== undefined;
  }

  noteReady(value: unknown, processingMs: number): void {
    if (this.isReady || this.isEnded) return;
    this.isReady = true;
    this.value = value;
    this.processingMs = processingMs;
  }

  noteActed(value: unknown, atMs: number): void {
    if (this.isEnded) return;
    this.isReady = true;
    this.hasActed = true;
    this.value = value ?? this.value;
    this.actedMs = atMs;
  }

  noteFailed(error: DeviceError): void {
    if (!this.isEnded) this.error = error;
  }
}

/**
 * A worker's unfinished messages to devices. They are sent again each time that their device comes online. None of this
 * has to survive the worker: its replacement runs the turns again, and a device repeats its reports for an id it knows.
 */
export class OpenMessages {
  readonly #rows: DeviceRows;
  readonly #send: (messages: Outgoing) => Promise<void>;
  /** The oldest message of each row. An agent keeps its row while it has any. */
  readonly #open: (OpenMessage | undefined)[];
  /** By name, because the agent may be unloaded before its device returns. */
  readonly #cancels = new Map<string, readonly string[]>();
  #outgoing: Outgoing = [];
  #isSending = false;

  /** `send` must not reject. */
  constructor(agents: number, rows: DeviceRows, send: (messages: Outgoing) => Promise<void>) {
    this.#open = new Array(agents).fill(undefined);
    this.#rows = rows;
    this.#send = send;
  }

  find(row: number, id: string): OpenMessage | undefined {
    let message = this.#open[row];
    while (message !== undefined && message.delivery.id !== id) message = message.next;
    return message;
  }

  /** Opens a message, or updates the one with its id, and sends it if its device is online. */
  add(row: number, delivery: Delivery): OpenMessage {
    const message = this.find(row, delivery.id) ?? this.#append(row, new OpenMessage(delivery));
    message.delivery = delivery;
    this.#queue(row, delivery);
    return message;
  }

  #append(row: number, message: OpenMessage): OpenMessage {
    let last = this.#open[row];
    while (last?.next !== undefined) last = last.next;
    if (last === undefined) this.#open[row] = message;
    else last.next = message;
    return message;
  }

  remove(row: number, message: OpenMessage): void {
    if (this.#open[row] === message) this.#open[row] = message.next;
    for (let each = this.#open[row]; each !== undefined; each = each.next)
      if (each.next === message) each.next = message.next;
  }

  /** Tells a device not to act on a message, now and after each reconnect until {@link forgetCancel}. */
  cancel(row: number, name: string, id: string): void {
    this.#cancels.set(name, [...(this.#cancels.get(name) ?? []), id].slice(-MAX_CANCELS));
    this.#queue(row, id);
  }

  forgetCancel(name: string, id: string): void {
    const others = this.#cancels.get(name)?.filter((each) => each !== id) ?? [];
    if (others.length > 0) this.#cancels.set(name, others);
    else this.#cancels.delete(name);
  }

  /** The device has come online. */
  resend(row: number, name: string): void {
    const cancels = this.#cancels.get(name) ?? [];
    for (const id of cancels) this.#queue(row, id);
    for (let message = this.#open[row]; message !== undefined; message = message.next)
      if (!message.isEnded && !cancels.includes(message.delivery.id))
        this.#queue(row, message.delivery);
  }

  #queue(row: number, message: Delivery | string): void {
    const connection = this.#rows.connectionOf(row);
    if (connection === 0) return;
    this.#outgoing.push(row, connection, message);
    if (this.#isSending) return;
    this.#isSending = true;
    queueMicrotask(() => void this.#flush());
  }

  /** One request at a time, so that batches grow when main is busy. */
  async #flush(): Promise<void> {
    while (this.#outgoing.length > 0) {
      const messages = this.#outgoing;
      this.#outgoing = [];
      await this.#send(messages);
    }
    this.#isSending = false;
  }
}
