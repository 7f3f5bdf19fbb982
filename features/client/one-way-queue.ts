/**
 * One agent's one-way calls, until the mesh has accepted them. A store has these JSON texts:
 *
 *   #queue kind:key     { format: 1, id, settled }    all calls up to the number `settled` are done
 *   #queue-N kind:key   [[number, frame], …]          page N, from 0; it is used again once its calls are done
 */
import { MeshError } from "../../base/api/actor/errors.ts";
import type { CallFrame } from "../../base/api/protocol/frames.ts";
import type { QueueOptions } from "./api.ts";
import { randomHex } from "./identity.ts";
import type { Cancel, Timing } from "./timers.ts";

const FORMAT = 1;
const MAX_CALLS = 10_000;
/** Characters of all calls, and those after which a page is full. */
const [MAX_LENGTH, PAGE_LENGTH] = [16 * 2 ** 20, 4096];
const RETRY_MS = 1000;
/** How long `drain` waits, ms. */
const DRAIN_MS = 5000;
/** The errors after which a call would fail again. */
const FINAL = /^MESH_(UNKNOWN|INVALID|UNSUPPORTED|FORBIDDEN|PAYLOAD|STREAM)/;

type Entry = readonly [number: number, frame: string];

/** Where the calls go. */
export interface OneWaySender {
  /** Resolves when the mesh has accepted the call. */
  send(frame: string, ticket: CallFrame["ticket"]): Promise<unknown>;
  /** Rejects the calls that were given to `send`. */
  dropAll(): void;
}

/** Sends calls in order. After a failure that may pass, it starts again with the oldest. */
export class OneWayQueue {
  readonly #address: string;
  readonly #options: QueueOptions;
  readonly #timing: Timing;
  readonly #sender: OneWaySender;
  /** The stored calls that the mesh has not accepted, by number. */
  readonly #calls = new Map<number, string>();
  readonly #pages: Entry[][] = [];
  #page = 0;
  #id = randomHex(12);
  #lastNumber = 0;
  #settled = 0;
  #storedSettled = -1;
  /** Of all calls, also those that are being stored. */
  #count = 0;
  #length = 0;
  #writes: Promise<unknown> = Promise.resolve();
  /** Set while nothing is sent. */
  #cancelRetry: Cancel | undefined;
  #onEmpty: (() => void) | undefined;

  constructor(address: string, options: QueueOptions, timing: Timing, sender: OneWaySender) {
    this.#address = address;
    this.#options = options;
    this.#timing = timing;
    this.#sender = sender;
  }

  /** Queues the calls that an earlier run has left in the store. Rejects with MESH_QUEUE_STORE. */
  load(): Promise<void> {
    const read = async (suffix: string) =>
      JSON.parse((await this.#options.store?.get(this.#nameOf(suffix))) ?? "null");
    return this.#withStore(async () => {
      const head = await read("");
      if (head !== null) {
        if (head.format !== FORMAT) throw new Error(`it has the unknown format ${head.format}`);
        this.#id = head.id;
        this.#settled = this.#storedSettled = this.#lastNumber = head.settled;
      }
      for (let page = await read("-0"); page; page = await read(`-${this.#pages.length}`))
        this.#pages.push(page);
      for (const [number, frame] of this.#pages.flat().sort(([a], [b]) => a - b)) {
        if (number <= this.#settled) continue;
        this.#tally(frame, 1);
        this.#enqueue(number, frame);
      }
      await this.#storeHead();
    });
  }

  /** Resolves when the call is queued and stored. Rejects with MESH_QUEUE_FULL and MESH_QUEUE_STORE. */
  async add(frame: string): Promise<void> {
    const { store, maxCalls = MAX_CALLS } = this.#options;
    if (this.#count >= maxCalls || this.#length + frame.length > MAX_LENGTH) {
      const text = `${this.#count} one-way calls wait for the mesh; the limits are ${maxCalls} (queue.maxCalls) and 16 MiB`;
      throw new MeshError("MESH_QUEUE_FULL", text);
    }
    this.#tally(frame, 1);
    if (store === undefined) return this.#enqueue(this.#lastNumber + 1, frame);
    // Stored first: a number that a crash made it use twice would be taken for a repeat.
    await this.#withStore(async () => {
      const number = this.#lastNumber + 1;
      const page: Entry[] = [...this.#pageWithRoom(), [number, frame]];
      await store.set(this.#nameOf(`-${this.#page}`), JSON.stringify(page));
      this.#pages[this.#page] = page;
      this.#enqueue(number, frame);
    }).catch((error) => {
      this.#tally(frame, -1);
      throw error;
    });
  }

  /** Resolves when the mesh has accepted all calls, or after 5 s. Undefined if there are none. */
  drain(): Promise<void> | undefined {
    if (this.#count === 0) return undefined;
    return new Promise((resolve) => {
      const cancel = this.#timing.after(DRAIN_MS, resolve);
      this.#onEmpty = () => resolve(cancel());
    });
  }

  /** Sends nothing more. Resolves when the store is up to date. */
  close(): Promise<unknown> {
    this.#cancelRetry?.();
    this.#cancelRetry = () => {};
    this.#onEmpty?.();
    return this.#writes;
  }

  /** Selects the page to write, and returns its open calls. */
  #pageWithRoom(): Entry[] {
    const open = (page: Entry[] = []): Entry[] =>
      page.filter(([number]) => this.#calls.has(number));
    const entries = open(this.#pages[this.#page]);
    if (`${entries}`.length < PAGE_LENGTH) return entries;
    for (this.#page = 0; open(this.#pages[this.#page]).length > 0;) this.#page++;
    return [];
  }

  #tally(frame: string, sign: number): void {
    this.#count += sign;
    this.#length += sign * frame.length;
    if (this.#count === 0) this.#onEmpty?.();
  }

  #enqueue(number: number, frame: string): void {
    this.#lastNumber = number;
    this.#calls.set(number, frame);
    if (this.#cancelRetry === undefined) void this.#send(number, frame);
  }

  async #send(number: number, frame: string): Promise<void> {
    try {
      // After a crash, the calls since the stored number are sent again.
      const settled = this.#options.store ? Math.max(0, this.#storedSettled) : this.#settled;
      await this.#sender.send(frame, { session: this.#id, number, settled });
    } catch (error) {
      if (!FINAL.test(Object(error).code)) return this.#retryLater();
      this.#report(error as Error);
    }
    this.#calls.delete(number);
    while (this.#settled < this.#lastNumber && !this.#calls.has(this.#settled + 1)) this.#settled++;
    if (this.#options.store)
      this.#withStore(() => this.#storeHead()).catch((error) => this.#report(error));
    this.#tally(frame, -1);
  }

  #retryLater(): void {
    if (this.#cancelRetry !== undefined) return;
    this.#cancelRetry = this.#timing.after(RETRY_MS, () => {
      this.#cancelRetry = undefined;
      for (const [number, frame] of this.#calls) void this.#send(number, frame);
    });
    this.#sender.dropAll();
  }

  #report(error: Error): void {
    const { onError } = this.#options;
    if (onError) queueMicrotask(() => onError(error));
    else console.error(`mesh-30k: a one-way call failed: ${error.message}`);
  }

  async #storeHead(): Promise<void> {
    const settled = this.#settled;
    if (settled === this.#storedSettled) return;
    const head = JSON.stringify({ format: FORMAT, id: this.#id, settled });
    await this.#options.store?.set(this.#nameOf(""), head);
    this.#storedSettled = settled;
  }

  #nameOf(suffix: string): string {
    return `#queue${suffix} ${this.#address}`;
  }

  /** Runs one use of the store at a time. */
  #withStore(use: () => Promise<void>): Promise<void> {
    const done = this.#writes.then(use).catch((cause) => {
      const text = `queue.store of ${this.#address}: ${cause?.message ?? cause}`;
      throw new MeshError("MESH_QUEUE_STORE", text, { cause });
    });
    this.#writes = done.catch(() => {});
    return done;
  }
}
