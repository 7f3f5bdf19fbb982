import { getOrCreate } from "../../base/coordination/primitives/bounded-map.ts";
import { fixedSectorOf } from "../../base/coordination/topology/topology.ts";
import { Fifo } from "../../mailbox/fifo.ts";
import { FRAME_BYTES, framePriority } from "../../mailbox/frame.ts";
import * as Frame from "../../mailbox/frame-fields.ts";
import { type Header, isMarked, urgency } from "../../mailbox/header.ts";
import { Count, SLOT_FRAME } from "../../mailbox/layout.ts";
import { EMPTY } from "../../mailbox/mailboxes.ts";
import { FULL } from "../../mailbox/ring.ts";
import type { Hooks } from "../hooks.ts";
import type { ThreadContext } from "../thread/context.ts";
import type { CapacityCache } from "./capacity-cache.ts";
import type { FrameRouter } from "./frame-router.ts";
import type { MailboxOverflow } from "./mailbox-overflow.ts";
import { chargeProducer } from "./producer-pacing.ts";

/** Messages that one target sends before the next has its turn, and that one pass sends in all. */
const MESSAGES_A_TARGET = 64;
const MESSAGES_A_PASS = 2048;
/** Pause after a pass for each target that could send nothing, ms, so that many of them do not take the thread's time. */
const PAUSE_A_TARGET_MS = 0.0002;

/** The most rows that {@link QueuedSends} lists, so that it fits in one message. */
const MAX_LISTED_ROWS = 256;

/** What a worker has queued for the fixed agents of one sector. */
export interface QueuedSends {
  /** Rows under which their messages wait. Empty only if none waits. */
  readonly rows: readonly number[];
}

/** The messages for one row and urgency. */
interface Queue {
  readonly row: number;
  readonly refs: Fifo<number>;
  /** The number of messages that have left. */
  sent: number;
  /** By sector: the value of `sent` at which the last message of its fixed agents has left. Only on several nodes. */
  ends: Map<number, number> | undefined;
}

/** The collaborators of {@link OutgoingQueues}. */
export interface OutgoingQueuesParts {
  readonly thread: ThreadContext;
  readonly hooks: Pick<Hooks, "deadLetters" | "inbox" | "journal">;
  readonly frames: FrameRouter;
  readonly room: CapacityCache;
  readonly overflow: MailboxOverflow;
}

/**
 * A worker's messages that are sent, but wait in its overflow: their lane is full, or their agent is on another node and
 * has too many on their way. They commit with their turn like those on a lane. Each target has an ordered queue, and
 * the queues take turns.
 */
export class OutgoingQueues {
  length = 0;
  readonly #parts: OutgoingQueuesParts;
  readonly #thread: ThreadContext;
  /** By {@link keyOf}. */
  readonly #queues = new Map<number, Queue>();
  #nextPassMs = 0;

  constructor(parts: OutgoingQueuesParts) {
    this.#parts = parts;
    this.#thread = parts.thread;
  }

  /** Whether messages of this priority wait under `row`, which is a `queueRowOf`. */
  has(row: number, priority: number): boolean {
    return this.length > 0 && this.#queues.has(keyOf(row, priority));
  }

  /** Sends the prepared message, or queues it. False if it fits neither its lane nor the overflow. */
  send(header: Header, length: number, row: number): boolean {
    const { frames, overflow } = this.#parts;
    const { view, counters, codec } = this.#thread;
    const { priority, source } = header;
    const mustWait =
      this.has(row, priority) || this.#isFarBehind(row, priority, FRAME_BYTES + length);
    if (!mustWait && frames.place(header, length)) return true;
    if (!overflow.isWritable) return false;
    const journal = isMarked(header) ? this.#parts.hooks.journal : undefined;
    if (journal !== undefined) header.operation = journal.origin;
    const ref = view.overflow.putOutgoing(header, codec.bytes, length, row, counters.cycle);
    overflow.checkStore();
    if (ref === EMPTY) return false;
    journal?.flush?.addPrepared(header, codec.words, 0, length);
    counters.counts[Count.SENT]++;
    const queued = this.#append(ref, source).refs.length;
    const { maxMessages, maxBytes } = this.#thread.plan.bounds;
    const backlog = queued * Math.max(1 / maxMessages, length / maxBytes);
    chargeProducer(this.#thread, source, row, backlog);
    this.#thread.touch();
    return true;
  }

  /** Appends a predecessor's message, which is in the overflow, to its queue. */
  adopt(ref: number): void {
    const { view, plan } = this.#thread;
    const frame = plan.hasNodes === true ? view.overflow.tryRead(ref) : undefined;
    this.#append(ref, frame === undefined ? -1 : Frame.source(frame.words, SLOT_FRAME));
  }

  #append(ref: number, source: number): Queue {
    const { view, plan } = this.#thread;
    const { overflow, topology } = view;
    const row = overflow.ownerOf(ref);
    const key = keyOf(row, framePriority(overflow.typeOf(ref)));
    const queue = getOrCreate(this.#queues, key, () => newQueue(row));
    queue.refs.push(ref);
    this.length++;
    if (plan.hasNodes === true) {
      queue.ends ??= new Map();
      queue.ends.set(fixedSectorOf(topology, source), queue.sent + queue.refs.length);
    }
    return queue;
  }

  /**
   * For a sector that has left this node: sends a part of what its fixed agents have queued under `rows`, however far behind
   * the receivers are. Returns what was queued before the call.
   */
  sendQueuedOf(sector: number, rows: readonly number[]): QueuedSends {
    const released = new Set(rows);
    const waiting: number[] = [];
    let budget = MESSAGES_A_PASS;
    for (const [key, queue] of this.#queues) {
      const left = (queue.ends?.get(sector) ?? 0) - queue.sent;
      if (left <= 0) continue;
      if (waiting.length < MAX_LISTED_ROWS) waiting.push(queue.row);
      if (released.has(queue.row)) budget -= this.#sendFrom(queue, Math.min(left, budget), true);
      if (queue.refs.length === 0) this.#queues.delete(key);
    }
    return { rows: waiting };
  }

  /** Sends what fits now. */
  retry(): void {
    const { nowMs } = this.#thread;
    if (this.length === 0 || nowMs < this.#nextPassMs) return;
    let budget = MESSAGES_A_PASS;
    let blocked = 0;
    for (const [key, queue] of this.#queues) {
      const sent = this.#sendFrom(queue, MESSAGES_A_TARGET, false);
      budget -= sent;
      if (sent === 0) {
        blocked++;
        continue;
      }
      this.#queues.delete(key);
      if (queue.refs.length > 0) this.#queues.set(key, queue);
      if (budget <= 0) break;
    }
    this.#nextPassMs = nowMs + blocked * PAUSE_A_TARGET_MS;
  }

  /** Sends at most `max` messages, and returns their number. */
  #sendFrom(queue: Queue, max: number, ignoresLimit: boolean): number {
    const { refs } = queue;
    let sent = 0;
    for (; sent < max && refs.length > 0; sent++) {
      if (!this.#sendOne(refs.at(0) as number, ignoresLimit)) break;
      refs.shift();
    }
    queue.sent += sent;
    this.length -= sent;
    return sent;
  }

  /** At shutdown: turns the queued messages into dead letters, apart from those that the next start handles. */
  abandon(): void {
    const { deadLetters } = this.#parts.hooks;
    for (const queue of this.#queues.values())
      for (const ref of queue.refs.toArray()) {
        if (deadLetters.isLeftToNextStart(ref)) continue;
        deadLetters.abandon(ref);
        this.#thread.counters.counts[Count.ACCEPTED]++;
      }
    this.#queues.clear();
    this.length = 0;
  }

  /** Main holds messages for other nodes in memory, so it gets no more for one agent than a mailbox may have on the way. */
  #isFarBehind(row: number, priority: number, bytes: number): boolean {
    const { view, nowMs } = this.#thread;
    const { room } = this.#parts;
    if (view.placement[row] !== 0 || priority >= 3) return false;
    return !room.has(row, bytes, nowMs | 0) && room.isFull(row, bytes);
  }

  #sendOne(ref: number, ignoresLimit: boolean): boolean {
    const { view, counters } = this.#thread;
    const { overflow, lanes, custody } = view;
    const row = overflow.ownerOf(ref);
    const bytes = overflow.lengthOf(ref);
    const priority = framePriority(overflow.typeOf(ref));
    if (!ignoresLimit && this.#isFarBehind(row, priority, bytes)) return false;
    const lane = (priority === 3 ? lanes.urgentTo : lanes.bulkTo)[view.placement[row]];
    const place = lane?.tryClaim(bytes) ?? this.#parts.overflow.allocate(bytes, priority === 3);
    if (place === FULL) {
      lane?.ring.wantRoom();
      return false;
    }
    const frame = overflow.tryRead(ref)?.bytes.subarray(SLOT_FRAME * 4, SLOT_FRAME * 4 + bytes);
    if (frame === undefined) {
      if (lane === undefined) custody.free(place);
      else lane.abort();
      this.#parts.overflow.checkStore();
      return false;
    }
    overflow.end(ref, counters.cycle);
    if (lane !== undefined) {
      lane.draft.bytes.set(frame, place * 4);
      this.#thread.dirty = true;
      return true;
    }
    custody.bytes.set(frame, (place + SLOT_FRAME) * 4);
    custody.describe(place, custody.targetOf(place), -1, 0);
    this.#parts.hooks.inbox.acceptLocal(place);
    return true;
  }
}

function newQueue(row: number): Queue {
  return { row, refs: new Fifo(), sent: 0, ends: undefined };
}

function keyOf(row: number, priority: number): number {
  return row * 2 + urgency(priority);
}
