import type { DepartureQueue } from "../../../../actors/messaging/gateway.ts";
import { MAX_WAITING_BYTES } from "../../../../actors/sending/send-backlog.ts";
import type { ThreadContext } from "../../../../actors/thread/context.ts";
import { fixedSectorOf, sectorOf } from "../../../../base/coordination/topology/topology.ts";
import * as Frame from "../../../../mailbox/frame-fields.ts";
import { entryMemory } from "../../../../mailbox/journal-entry.ts";
import type { FrameMemory } from "../../../../mailbox/ring.ts";
import { LaneQueue } from "./lane-queue.ts";
import type { RemoteRows } from "./remote-rows.ts";

/** Maximum messages held for other nodes. Beyond it, senders see the mailboxes of remote agents as full. */
const MAX_HELD = 32_768;
/** Backpressure ends when the number held falls to this fraction of its peak. */
const ROOM_AGAIN = 1 / 2;
/** Memory overhead per queued message in addition to its frame, bytes. */
const ENTRY_BYTES = 256;
/** If no held message finishes for this long, assume that the receivers are themselves blocked by backpressure, ms. */
const TIMEOUT_MS = 100;

/**
 * Overflow queue for messages to other nodes while main's custody is full. Left on their lanes, these messages would
 * block the completions of inbound messages behind them, which other nodes may need before they can finish ours.
 *
 * While anything is queued here, remote agents count as full, and messages for them wait with their senders. That can
 * deadlock: a remote agent may be waiting for one of the blocked messages. So if no held message finishes for a while,
 * new messages are admitted until one finishes, or until the queue reaches the threads' combined backlog limit.
 */
export class OutboundOverflow implements DepartureQueue {
  readonly #rows: RemoteRows;
  readonly #thread: ThreadContext;
  readonly #bulk: LaneQueue;
  readonly #urgent: LaneQueue;
  readonly #maxBytes: number;
  /** Scratch frame through which queued messages are passed to main's inbox, one at a time. */
  readonly #frame: FrameMemory;
  #bytes = 0;
  /** By sector: the number of queued messages that its fixed agents have sent. */
  readonly #countsFrom = new Map<number, number>();
  /** Messages that have left the queue of the bulk lanes so far. */
  #taken = 0;
  #held = 0;
  /** Peak number of held messages since backpressure began; 0 without backpressure. */
  #maxHeld = 0;
  /** A message has finished since the last check. */
  #hasEnded = false;
  /** No message has finished for `TIMEOUT_MS`. */
  #isStuck = false;
  #isPolling = false;

  constructor(thread: ThreadContext, rows: RemoteRows) {
    this.#thread = thread;
    this.#rows = rows;
    this.#bulk = new LaneQueue(thread);
    this.#urgent = new LaneQueue(thread);
    const { threads, lanes } = thread.plan;
    this.#maxBytes = (threads - 1) * MAX_WAITING_BYTES;
    this.#frame = entryMemory(new ArrayBuffer(lanes.bulkBytes));
  }

  get length(): number {
    return this.#bulk.length + this.#urgent.length;
  }

  /** Returns a function that counts how many of the bulk messages that are queued now are still queued. */
  watchQueued(): () => number {
    const end = this.#taken + this.#bulk.length;
    return () => Math.max(0, end - this.#taken);
  }

  /** Whether a message of one of the sector's fixed agents is queued. */
  hasFrom(sector: number): boolean {
    return (this.#countsFrom.get(sector) ?? 0) > 0;
  }

  #countFrom(sector: number, change: number): void {
    this.#countsFrom.set(sector, (this.#countsFrom.get(sector) ?? 0) + change);
  }

  holdsBack(urgent: boolean): boolean {
    return !(urgent ? this.#urgent : this.#bulk).isEmpty;
  }

  keep(
    { words, bytes }: FrameMemory,
    word: number,
    urgent: boolean,
    take: (frame: FrameMemory) => boolean,
  ): boolean {
    // At this size only urgent messages still arrive, and they can wait on their own lane.
    if (this.#bytes >= 2 * this.#maxBytes) return false;
    const length = Frame.length(words, word);
    const target = this.#rows.rowOf({ words, bytes }, word);
    const frame = bytes.slice(word * 4, word * 4 + length);
    const isCounted =
      sectorOf(this.#thread.view.topology, target) >= 0 && this.#rows.count(target, length, 1);
    const sendingSector = fixedSectorOf(this.#thread.view.topology, Frame.source(words, word));
    this.#countFrom(sendingSector, 1);
    this.#bytes += length + ENTRY_BYTES;
    (urgent ? this.#urgent : this.#bulk).place(() => {
      this.#frame.bytes.set(frame);
      if (!take(this.#frame)) return false;
      if (!urgent) this.#taken++;
      this.#countFrom(sendingSector, -1);
      this.#bytes -= length + ENTRY_BYTES;
      // Main now holds the message, and has counted it.
      if (isCounted) this.#rows.count(target, length, -1);
      if (this.#bytes === 0) this.#updateBackpressure();
      return true;
    });
    this.#updateBackpressure();
    return true;
  }

  /** Called when main begins to hold a message for another node. `held` is the new number of held messages. */
  begun(held: number): void {
    this.#held = held;
    if (held >= MAX_HELD) this.#updateBackpressure();
  }

  /** Called when a held message has finished. `held` is the new number of held messages. */
  ended(held: number): void {
    this.#held = held;
    this.#hasEnded = true;
    this.#isStuck = false;
    if (this.#maxHeld > 0) this.#updateBackpressure();
  }

  #updateBackpressure(): void {
    const held = this.#held;
    if (held >= MAX_HELD || this.#bytes > 0) this.#maxHeld = Math.max(this.#maxHeld, held, 1);
    else if (held <= this.#maxHeld * ROOM_AGAIN) this.#maxHeld = 0;
    const isFull = this.#maxHeld > 0;
    this.#rows.setFull(isFull && !(this.#isStuck && this.#bytes < this.#maxBytes));
    if (isFull && !this.#isPolling) this.#pollLater();
  }

  #pollLater(): void {
    this.#isPolling = true;
    this.#hasEnded = false;
    const { wheel, nowMs } = this.#thread;
    wheel.schedule(nowMs + TIMEOUT_MS, { onTimer: () => this.#poll() }, 0);
  }

  #poll(): void {
    this.#isPolling = false;
    this.#isStuck = !this.#hasEnded;
    this.#updateBackpressure();
  }
}
