import type { WaitingReceipt } from "../../actors/receipt.ts";
import type { AgentCell } from "./cell.ts";
import type { Header } from "./header.ts";
import type { TurnSends } from "./turn-sends.ts";
import type { Replaced, WriteAheadState } from "./write-ahead.ts";

/** Messages that a thread lets wait; beyond these a send is rejected at once. */
export const MAX_WAITING = 65_536;
/** Messages that a thread lets wait, bytes; beyond these a send is rejected at once. */
export const MAX_WAITING_BYTES: number = 64 * 1024 * 1024;

/** A message that found no room: its header, its encoded payload, and who waits for it. */
export interface WaitingSend {
  readonly header: Header;
  readonly bytes: Uint8Array;
  readonly length: number;
  readonly receipt: WaitingReceipt | undefined;
  /** Whom it holds up. */
  readonly cell: AgentCell | undefined;
  /** Whose turn sent it; undefined when none did. */
  readonly sender: AgentCell | undefined;
  /** Its place in custody, once its turn has ended; 0 while it is in this heap alone. */
  slot: number;
  /** Of a durable one: the turn that is to have sent it, and the digest under which that is noted. */
  turn?: TurnSends | undefined;
  digest?: number;
  /** Of a durable one that waits only for room to be stored as a dead letter: the code of the reason. */
  barred?: number;
  /** Of a deferred one: its mailbox had room when it was sent, so the overflow policy is not applied again. */
  isAdmitted?: boolean;
  /** Of a durable one from outside: see `write-ahead.ts`. */
  ahead?: WriteAheadState;
  replaces?: Replaced | undefined;
  /** The thread against whose limit it counts once it is in the journal. */
  thread?: number;
  /** The mesh stops, and it is left to the next start. */
  isLeft?: boolean;
}

/** What a backlog holds, and in which queues: what waits behind what. */
export interface BacklogBounds {
  readonly maxMessages: number;
  readonly maxBytes: number;
  readonly queueOf: (header: Header) => number;
}

/** Sends that wait for room, oldest first; those of one queue stay in their order. */
export class SendBacklog {
  readonly #bounds: BacklogBounds;
  #entries: WaitingSend[] = [];
  /** How many wait, by target and urgency. */
  readonly #queues = new Map<number, number>();
  #bytes = 0;
  #holdingBytes = 0;

  constructor(bounds: BacklogBounds) {
    this.#bounds = bounds;
  }

  get length(): number {
    return this.#entries.length;
  }

  /** Of messages that hold somebody up: not of what an agent tells itself. */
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

  /** Copies header and payload, whether or not the backlog is full: that is for the caller to ask. */
  add(
    header: Header,
    payload: Uint8Array,
    length: number,
    receipt: WaitingReceipt | undefined,
    cell: AgentCell | undefined,
    sender: AgentCell | undefined = undefined,
    slot = 0,
  ): WaitingSend {
    const bytes = payload.slice(0, length);
    const entry = { header: { ...header }, bytes, length, receipt, cell, sender, slot };
    this.push(entry);
    return entry;
  }

  /** The same for an entry that has its own copies already. */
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

  /** Offers every entry in turn; one that is refused keeps back those behind it in its queue: `behind` is told. */
  retry(
    offer: (entry: WaitingSend) => boolean,
    behind: (entry: WaitingSend) => void = () => {},
  ): void {
    const entries = this.#entries;
    // What the offers themselves add goes behind.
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
