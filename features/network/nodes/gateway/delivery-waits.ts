import { getOrCreate } from "../../../../base/coordination/primitives/bounded-map.ts";
import { Fifo } from "../../../../mailbox/fifo.ts";

/** A wait outlasts its caller's deadline by this long, ms, so that the caller has certainly timed out. */
const DEADLINE_MARGIN_MS = 5_000;

interface Caller {
  readonly expiresMs: number;
  resolve(isDelivered: boolean): void;
}

/** A durable message's id, or a caller that waits for the messages before it. */
type Entry = number | Caller;

const newQueue = (): Fifo<Entry> => new Fifo();

/**
 * Lets a one-way call count as accepted only when its agent's node has it. Otherwise the caller's next call, made
 * through another node, could arrive there first.
 *
 * A silent node may still run other calls, so the wait for it ends only with its lease. Its successor collects the
 * calls before it runs any: see `arrival-barrier.ts`.
 */
export class DeliveryWaits {
  readonly #isUnconfirmed: (id: number) => boolean;
  /** By sector, oldest first. */
  readonly #queues = new Map<number, Fifo<Entry>>();
  #isClosed = false;

  /** `isUnconfirmed` says whether a message's sector has a node, and that node has yet to confirm the message. */
  constructor(isUnconfirmed: (id: number) => boolean) {
    this.#isUnconfirmed = isUnconfirmed;
  }

  /** The gateway holds a durable message for this sector. */
  add(sector: number, id: number): void {
    getOrCreate(this.#queues, sector, newQueue).push(id);
  }

  /**
   * Resolves with true when the sector's messages so far are confirmed; undefined if they are already. Resolves with
   * false if this node stops first, or some time after the caller's `deadlineMs`, which is 0 for none.
   */
  wait(sector: number, deadlineMs: number): Promise<boolean> | undefined {
    this.advance(sector);
    const queue = this.#queues.get(sector);
    if (queue === undefined || queue.length === 0) return undefined;
    if (this.#isClosed) return Promise.resolve(false);
    const expiresMs = deadlineMs === 0 ? Number.POSITIVE_INFINITY : deadlineMs + DEADLINE_MARGIN_MS;
    return new Promise((resolve) => queue.push({ expiresMs, resolve }));
  }

  /** Releases the sector's callers that need not wait any more. */
  advance(sector: number): void {
    const queue = this.#queues.get(sector);
    for (let first = queue?.at(0); first !== undefined; first = queue?.at(0)) {
      if (typeof first !== "number") first.resolve(true);
      else if (this.#isUnconfirmed(first)) return;
      queue?.shift();
    }
  }

  /** Advances all sectors, and ends the waits that have expired. */
  sweep(nowMs: number): void {
    for (const [sector, queue] of this.#queues) {
      this.advance(sector);
      for (let left = queue.length; left > 0; left--) {
        const entry = queue.shift() as Entry;
        if (typeof entry === "number" || entry.expiresMs > nowMs) queue.push(entry);
        else entry.resolve(false);
      }
    }
  }

  /** Ends all waits, because this node has stopped. */
  close(): void {
    this.#isClosed = true;
    this.sweep(Number.POSITIVE_INFINITY);
  }
}
