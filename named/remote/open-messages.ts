import type { Delivery } from "../../api/named/devices.ts";
import type { Outgoing, Report } from "./protocol.ts";

/** A message that a device has not finished, with what it has reported so far. */
export interface OpenMessage {
  readonly name: string;
  delivery: Delivery;
  ready?: Extract<Report, { type: "ready" }>;
  end?: Exclude<Report, { type: "ready" }>;
  /** The turn that waits for a report. */
  onReport?: (() => void) | undefined;
}

/** Cancellations that are remembered for one device, in case it has not got them. */
const MAX_CANCELS = 64;

/**
 * A worker's unfinished messages to devices. They are sent again each time that their device comes online. None of this
 * has to survive the worker: its replacement runs the turns again, and a device repeats its reports for an id it knows.
 */
export class OpenMessages {
  readonly #send: (messages: readonly Outgoing[]) => void;
  /** By name. A device has one for its turn, and one for each operation that it holds. */
  readonly #open = new Map<string, OpenMessage[]>();
  readonly #cancels = new Map<string, readonly string[]>();
  #outgoing: Outgoing[] = [];

  constructor(send: (messages: readonly Outgoing[]) => void) {
    this.#send = send;
  }

  find(name: string, id: string): OpenMessage | undefined {
    return this.#open.get(name)?.find(({ delivery }) => delivery.id === id);
  }

  /** Opens a message and sends it, if its device is online. */
  add(name: string, delivery: Delivery, isOnline: boolean): OpenMessage {
    const message = this.find(name, delivery.id) ?? this.#create(name, delivery);
    message.delivery = delivery;
    if (isOnline) this.#queue(name, delivery);
    return message;
  }

  #create(name: string, delivery: Delivery): OpenMessage {
    const message = { name, delivery };
    if (this.#open.get(name)?.push(message) === undefined) this.#open.set(name, [message]);
    return message;
  }

  remove(name: string, id: string): void {
    const others = this.#open.get(name)?.filter(({ delivery }) => delivery.id !== id) ?? [];
    if (others.length > 0) this.#open.set(name, others);
    else this.#open.delete(name);
  }

  /** Tells a device not to act on a message, now and after each reconnect until {@link forgetCancel}. */
  cancel(name: string, id: string): void {
    this.#cancels.set(name, [...(this.#cancels.get(name) ?? []), id].slice(-MAX_CANCELS));
    this.#queue(name, id);
  }

  forgetCancel(name: string, id: string): void {
    const others = this.#cancels.get(name)?.filter((each) => each !== id) ?? [];
    if (others.length > 0) this.#cancels.set(name, others);
    else this.#cancels.delete(name);
  }

  /** The device has come online. */
  resend(name: string): void {
    for (const id of this.#cancels.get(name) ?? []) this.#queue(name, id);
    for (const { delivery, end } of this.#open.get(name) ?? [])
      if (end === undefined && !this.#cancels.get(name)?.includes(delivery.id))
        this.#queue(name, delivery);
  }

  /** Lets the waiting turns of one device, or of all, look at their situation again. */
  notify(name?: string): void {
    const lists = name === undefined ? [...this.#open.values()] : [this.#open.get(name) ?? []];
    for (const message of lists.flat()) message.onReport?.();
  }

  /** Only the first report of each type counts, and none for an unknown id. */
  take(report: Report): void {
    const message = this.find(report.name, report.id);
    if (message === undefined) return;
    if (report.type === "ready") message.ready ??= report;
    else message.end ??= report;
    message.onReport?.();
  }

  /** The turns of one cycle share a request. */
  #queue(name: string, message: Delivery | string): void {
    if (this.#outgoing.push([name, message]) > 1) return;
    queueMicrotask(() => {
      const messages = this.#outgoing;
      this.#outgoing = [];
      this.#send(messages);
    });
  }
}
