import type { WaitingReceipt } from "../../base/api/actor/receipt.ts";
import { Fifo } from "../../mailbox/fifo.ts";
import type { Header } from "../../mailbox/header.ts";
import type { AgentCell } from "../cell/cell.ts";
import type { TurnSends } from "../cell/turn-sends.ts";
import type { Replaced, WriteAheadState } from "./write-ahead.ts";

/** Limit on a thread's waiting messages; beyond it a send is rejected immediately. */
export const MAX_WAITING = 65_536;
/** Limit on a thread's waiting messages, bytes; beyond it a send is rejected immediately. */
export const MAX_WAITING_BYTES: number = 64 * 1024 * 1024;

/** V8 keeps a typed array of up to this many bytes in its heap, which is cheap. */
const IN_HEAP_BYTES = 64;
/** Small, because one waiting message keeps its whole block alive. */
const BLOCK_BYTES = 4096;

/** A target may fill this share of a backlog however many others are behind. */
const FAIR_SHARE = 1 / 256;

/** A message that did not fit: its header, its encoded payload, and the receipt and agent that wait for it. */
export interface WaitingSend {
  readonly header: Header;
  readonly bytes: Uint8Array;
  readonly length: number;
  /** The ordered queue that it belongs to. */
  readonly queue: number;
  /** See `call-targets.ts`. */
  readonly nameHash: number;
  readonly receipt: WaitingReceipt | undefined;
  /** The agent whose turn sent it, and cannot end without it; undefined if there was none. */
  readonly sender: AgentCell | undefined;
  /** For a reply that is kept in custody, its slot; 0 while it exists only in this heap. */
  slot: number;
  /** For a durable message: the sending turn, and the digest under which the send is recorded. */
  turn?: TurnSends | undefined;
  digest?: number;
  /** The dead-letter code, if it will not be sent; a durable one then waits only for space in the journal. */
  barred?: number;
  /** For a staged message: its mailbox had capacity at the send, so the overflow policy is not applied again. */
  isAdmitted?: boolean;
  /** For a durable message from outside: see `write-ahead.ts`. */
  ahead?: WriteAheadState | undefined;
  replaces?: Replaced | undefined;
  /** The thread against whose limit it counts once it is in the journal. */
  thread?: number;
  /** The mesh is stopping, and the message is left to the next start. */
  isLeft?: boolean;
}

/** What a retry did with a message: it has left the backlog, waits for transport, or waits for its target's mailbox. */
export type RetryOutcome = "done" | "waiting" | "blocked";

/** Messages, and the bytes of their payloads. */
interface Load {
  messages: number;
  bytes: number;
}

interface Queue extends Load {
  entries: Fifo<WaitingSend>;
  /** Entries that were removed from the middle, and are skipped. */
  removed: Set<WaitingSend> | undefined;
  /** Its target's mailbox is full. */
  isBlocked: boolean;
  /** See {@link SendBacklog.isOverdue}: the target's count of turns that ends the wait, and the last sequence let through. */
  dueTurns: number | undefined;
  overdueSequence: number;
}

/**
 * Sends that wait in this thread's heap, in ordered queues. Queues whose target's mailbox is full have a separate
 * limit, so a slow agent does not use up the space for messages to others.
 */
export class SendBacklog {
  readonly #maxMessages: number;
  readonly #maxBytes: number;
  readonly #queues = new Map<number, Queue>();
  readonly #moving: Load = { messages: 0, bytes: 0 };
  readonly #blocked: Load = { messages: 0, bytes: 0 };
  #block = new ArrayBuffer(BLOCK_BYTES);
  #blockUsed = 0;

  constructor(maxMessages: number, maxBytes: number) {
    this.#maxMessages = maxMessages;
    this.#maxBytes = maxBytes;
  }

  get length(): number {
    return this.#moving.messages + this.#blocked.messages;
  }

  /** The number of queues, which is what a {@link retry} costs. */
  get queues(): number {
    return this.#queues.size;
  }

  /** How full it is for a message of this queue, in messages or in bytes, whichever is more: 0 to 1. */
  fillFor(key: number): number {
    if (this.#queues.size === 0) return 0;
    const queue = this.#queues.get(key);
    if (queue?.isBlocked !== true) return this.#fillOf(this.#moving);
    return Math.min(this.#fillOf(this.#blocked), this.#fillOf(queue) / FAIR_SHARE);
  }

  /** True when a message of this queue with `bytes` of payload would be too many. */
  isFull(key: number, bytes: number, isBlocked = false): boolean {
    const waitsForMailbox = this.#queues.get(key)?.isBlocked ?? isBlocked;
    const load = waitsForMailbox ? this.#blocked : this.#moving;
    // The flood gate stops the heavy queues at the limit. The light ones may use as much again.
    const times = waitsForMailbox ? 2 : 1;
    return (
      load.messages >= times * this.#maxMessages || load.bytes + bytes > times * this.#maxBytes
    );
  }

  /** True when an earlier message still waits that one of this queue must not overtake. */
  holdsBack(key: number): boolean {
    return this.#queues.size > 0 && this.#queues.has(key);
  }

  /**
   * Whether a waiting message may pass its full mailbox, which has finished `turns` and holds `depth`. Agents' sends
   * overflow at once, and could keep it full for ever. So when all that it held has been handled, half as many may pass.
   */
  isOverdue(key: number, sequence: number, turns: number, depth: number): boolean {
    const queue = this.#queues.get(key);
    if (queue === undefined) return false;
    if (sequence <= queue.overdueSequence) return true;
    queue.dueTurns ??= turns + depth;
    if (((turns - queue.dueTurns) | 0) < 0) return false;
    const last = queue.entries.at(Math.min(queue.entries.length - 1, depth >> 1)) as WaitingSend;
    queue.overdueSequence = last.header.sequence;
    queue.dueTurns = undefined;
    return sequence <= queue.overdueSequence;
  }

  /** Lets all that waits in a queue pass its full mailbox. */
  expedite(key: number): void {
    const queue = this.#queues.get(key);
    const last = queue?.entries.at(queue.entries.length - 1);
    if (queue !== undefined && last !== undefined) queue.overdueSequence = last.header.sequence;
  }

  /** Short payloads share a block of memory: allocating and freeing one for each costs more than sending it. */
  copyOf(payload: Uint8Array, length: number): Uint8Array {
    if (length <= IN_HEAP_BYTES || length > BLOCK_BYTES / 4) return payload.slice(0, length);
    if (this.#blockUsed + length > BLOCK_BYTES) {
      this.#block = new ArrayBuffer(BLOCK_BYTES);
      this.#blockUsed = 0;
    }
    const copy = new Uint8Array(this.#block, this.#blockUsed, length);
    this.#blockUsed += length;
    copy.set(payload.subarray(0, length));
    return copy;
  }

  /** Appends an entry, even if the backlog is full: the caller must check that. `isBlocked` applies to a new queue. */
  push(entry: WaitingSend, isBlocked = false): void {
    let queue = this.#queues.get(entry.queue);
    if (queue === undefined) {
      queue = {
        entries: new Fifo(),
        removed: undefined,
        messages: 0,
        bytes: 0,
        isBlocked,
        dueTurns: undefined,
        overdueSequence: 0,
      };
      this.#queues.set(entry.queue, queue);
    }
    queue.entries.push(entry);
    this.#count(queue, 1, entry.length);
  }

  /** Takes out an entry that is in the backlog. */
  remove(entry: WaitingSend): void {
    const queue = this.#queues.get(entry.queue) as Queue;
    const removed = (queue.removed ?? new Set()).add(entry);
    queue.removed = removed;
    this.#count(queue, -1, -entry.length);
    if (queue.messages === 0) this.#queues.delete(entry.queue);
    if (removed.size <= queue.messages) return;
    const kept = queue.entries.toArray().filter((each) => !removed.has(each));
    queue.entries = new Fifo();
    queue.removed = undefined;
    for (const each of kept) queue.entries.push(each);
  }

  /** All entries, in order within each queue. */
  get entries(): WaitingSend[] {
    return [...this.#queues.values()].flatMap(({ entries, removed }) =>
      entries.toArray().filter((entry) => removed?.has(entry) !== true),
    );
  }

  /**
   * Offers each queue's entries in order, until one stays. If that one waits only for transport, it and the later ones are
   * passed to `behind` until it returns false. A queue that has sent something goes last next time.
   */
  retry(
    offer: (entry: WaitingSend) => RetryOutcome,
    behind?: (entry: WaitingSend) => boolean,
  ): void {
    for (const [key, queue] of [...this.#queues]) {
      const before = queue.messages;
      const outcome = this.#retryQueue(queue, offer);
      if (queue.messages === 0 || queue.messages < before) this.#queues.delete(key);
      if (queue.messages === 0) continue;
      this.#queues.set(key, queue);
      this.#setBlocked(queue, outcome === "blocked");
      if (outcome !== "waiting" || behind === undefined) continue;
      for (let i = 0; i < queue.entries.length; i++) {
        const entry = queue.entries.at(i) as WaitingSend;
        if (queue.removed?.has(entry) !== true && !behind(entry)) break;
      }
    }
  }

  #retryQueue(queue: Queue, offer: (entry: WaitingSend) => RetryOutcome): RetryOutcome {
    while (queue.messages > 0) {
      const entry = queue.entries.at(0) as WaitingSend;
      if (queue.removed?.delete(entry) !== true) {
        const outcome = offer(entry);
        if (outcome !== "done") return outcome;
        this.#count(queue, -1, -entry.length);
      }
      queue.entries.shift();
      queue.dueTurns = undefined;
    }
    return "done";
  }

  #setBlocked(queue: Queue, isBlocked: boolean): void {
    if (queue.isBlocked === isBlocked) return;
    const { messages, bytes } = queue;
    this.#count(queue, -messages, -bytes);
    queue.isBlocked = isBlocked;
    this.#count(queue, messages, bytes);
  }

  #count(queue: Queue, messages: number, bytes: number): void {
    const total = queue.isBlocked ? this.#blocked : this.#moving;
    queue.messages += messages;
    queue.bytes += bytes;
    total.messages += messages;
    total.bytes += bytes;
  }

  #fillOf({ messages, bytes }: Load): number {
    return Math.max(messages / this.#maxMessages, bytes / this.#maxBytes);
  }
}
