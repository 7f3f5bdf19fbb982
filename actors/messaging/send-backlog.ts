import type { WaitingReceipt } from "../../api/actor/receipt.ts";
import type { Header } from "../../mailbox/header.ts";
import type { AgentCell } from "../cell.ts";
import type { TurnSends } from "./turn-sends.ts";
import type { Replaced, WriteAheadState } from "./write-ahead.ts";

/** Limit on a thread's waiting messages; beyond it a send is rejected immediately. */
export const MAX_WAITING = 65_536;
/** Limit on a thread's waiting messages, bytes; beyond it a send is rejected immediately. */
export const MAX_WAITING_BYTES: number = 64 * 1024 * 1024;

/** V8 keeps a typed array of up to this many bytes in its heap, which is cheap. */
const IN_HEAP_BYTES = 64;
/** Small, because one waiting message keeps its whole block alive. */
const BLOCK_BYTES = 4096;

/** A message that did not fit: its header, its encoded payload, and the receipt and agent that wait for it. */
export interface WaitingSend {
  readonly header: Header;
  readonly bytes: Uint8Array;
  readonly length: number;
  readonly receipt: WaitingReceipt | undefined;
  /** The agent that it blocks. */
  readonly cell: AgentCell | undefined;
  /** The agent whose turn sent it; undefined if there was none. */
  readonly sender: AgentCell | undefined;
  /** Its custody slot, once its turn has ended; 0 while it exists only in this heap. */
  slot: number;
  /** For a durable message: the sending turn, and the digest under which the send is recorded. */
  turn?: TurnSends | undefined;
  digest?: number;
  /** The dead-letter code, if it will not be sent; a durable one then waits only for space in the journal. */
  barred?: number;
  /** For a deferred message: its mailbox had capacity at the send, so the overflow policy is not applied again. */
  isAdmitted?: boolean;
  /** For a durable message from outside: see `write-ahead.ts`. */
  ahead?: WriteAheadState | undefined;
  replaces?: Replaced | undefined;
  /** The thread against whose limit it counts once it is in the journal. */
  thread?: number;
  /** The mesh is stopping, and the message is left to the next start. */
  isLeft?: boolean;
}

/** A backlog's limits, and the function that assigns each message to an ordered queue. */
export interface BacklogBounds {
  readonly maxMessages: number;
  readonly maxBytes: number;
  readonly queueOf: (header: Header) => number;
}

/** Sends that wait for capacity, oldest first. Order is preserved within each queue. */
export class SendBacklog {
  readonly #bounds: BacklogBounds;
  #entries: WaitingSend[] = [];
  /** How many wait, by target and urgency. */
  readonly #queues = new Map<number, number>();
  #bytes = 0;
  #holdingBytes = 0;
  #block = new ArrayBuffer(BLOCK_BYTES);
  #blockUsed = 0;

  constructor(bounds: BacklogBounds) {
    this.#bounds = bounds;
  }

  get length(): number {
    return this.#entries.length;
  }

  /** Bytes of the messages that block an agent, which excludes what an agent sends itself. */
  get holdingBytes(): number {
    return this.#holdingBytes;
  }

  /** How full it is, in messages or in bytes, whichever is more: 0 to 1. */
  get fill(): number {
    if (this.#entries.length === 0) return 0;
    const { maxMessages, maxBytes } = this.#bounds;
    return Math.max(this.#entries.length / maxMessages, this.#bytes / maxBytes);
  }

  /** True when `bytes` more would be too many. */
  isFull(bytes: number): boolean {
    const { maxMessages, maxBytes } = this.#bounds;
    return this.#entries.length >= maxMessages || this.#bytes + bytes > maxBytes;
  }

  /** True when an earlier message still waits that one with this header must not overtake. */
  holdsBack(header: Header): boolean {
    return this.#entries.length > 0 && this.#queues.has(this.#bounds.queueOf(header));
  }

  /** Copies header and payload, even if the backlog is full: the caller must check that. */
  add(
    header: Header,
    payload: Uint8Array,
    length: number,
    receipt: WaitingReceipt | undefined,
    cell: AgentCell | undefined,
    sender: AgentCell | undefined = undefined,
    slot = 0,
  ): WaitingSend {
    const entry: WaitingSend = {
      header: { ...header },
      bytes: this.#copyOf(payload, length),
      length,
      receipt,
      cell,
      sender,
      slot,
      // A durable message gets these next; adding them later would copy the object's fields.
      turn: undefined,
      digest: 0,
      ahead: undefined,
      replaces: undefined,
      thread: 0,
    };
    this.push(entry);
    return entry;
  }

  /** Short payloads share a block of memory: allocating and freeing one for each costs more than sending it. */
  #copyOf(payload: Uint8Array, length: number): Uint8Array {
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

  /** Like {@link add}, for an entry that already has its own copies. */
  push(entry: WaitingSend): void {
    const { header, length, cell } = entry;
    this.#entries.push(entry);
    const queue = this.#bounds.queueOf(header);
    this.#queues.set(queue, (this.#queues.get(queue) ?? 0) + 1);
    this.#bytes += length;
    if (cell !== undefined) this.#holdingBytes += length;
  }

  /** Takes the entries out for which `isGone` is true, and returns them. */
  remove(isGone: (entry: WaitingSend) => boolean): WaitingSend[] {
    const gone = this.#entries.filter(isGone);
    if (gone.length > 0) this.#entries = this.#entries.filter((entry) => !isGone(entry));
    for (const entry of gone) this.#uncount(entry, this.#bounds.queueOf(entry.header));
    return gone;
  }

  /** All entries, oldest first. */
  get entries(): readonly WaitingSend[] {
    return this.#entries;
  }

  /** Offers every entry in order. A refused entry blocks the later ones in its queue, which are passed to `behind`. */
  retry(
    offer: (entry: WaitingSend) => boolean,
    behind: (entry: WaitingSend) => void = () => {},
  ): void {
    const entries = this.#entries;
    // Entries that the offers add are appended after the kept ones.
    this.#entries = [];
    const refused = new Set<number>();
    const kept: WaitingSend[] = [];
    for (const entry of entries) {
      const queue = this.#bounds.queueOf(entry.header);
      const isBehind = refused.has(queue);
      if (isBehind) behind(entry);
      if (isBehind || !offer(entry)) {
        refused.add(queue);
        kept.push(entry);
        continue;
      }
      this.#uncount(entry, queue);
    }
    this.#entries = kept.concat(this.#entries);
  }

  #uncount(entry: WaitingSend, queue: number): void {
    this.#bytes -= entry.length;
    if (entry.cell !== undefined) this.#holdingBytes -= entry.length;
    const left = (this.#queues.get(queue) ?? 1) - 1;
    if (left === 0) this.#queues.delete(queue);
    else this.#queues.set(queue, left);
  }
}
