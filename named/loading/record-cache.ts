import { Fifo } from "../../mailbox/fifo.ts";

/** The cache grows and is evicted in blocks of this size. */
const BLOCK_BYTES = 256 * 1024;
/** An entry begins with the lengths of its three parts, in two bytes each. */
const HEADER_BYTES = 6;
/** Larger entries are not kept: for those, the round trip to the store is a small part of a load. */
const MAX_ENTRY_BYTES = 8 * 1024;
/** What an entry is assumed to take in the heap, besides its name. */
const INDEX_BYTES = 80;

/** What an agent leaves behind. The store has the same. */
export interface CachedAgent {
  readonly record: Uint8Array;
  readonly profile: Uint8Array;
  /** See `TicketBook.toText`; empty if the book was not in memory. */
  readonly tickets: string;
}

interface Block {
  /** The position of its first byte. Positions only grow. */
  readonly from: number;
  readonly bytes: Buffer;
  readonly names: string[];
  used: number;
  /** The memory of the block and of its entries in the index, bytes. */
  weight: number;
}

/**
 * The records of the agents that have lost their rows most recently, so that their next call need not wait for the
 * store. They are outside the heap, in blocks that are written once and dropped oldest first.
 */
export class RecordCache {
  readonly #maxBytes: number;
  readonly #positions = new Map<string, number>();
  #blocks = new Fifo<Block>();
  #weight = 0;

  constructor(maxBytes: number) {
    this.#maxBytes = maxBytes;
  }

  /** Keeps a copy, unless it is too large. */
  put(name: string, { record, profile, tickets }: CachedAgent): void {
    const ticketBytes = Buffer.byteLength(tickets);
    const length = HEADER_BYTES + record.length + profile.length + ticketBytes;
    if (length > MAX_ENTRY_BYTES) return;
    const block = this.#blockFor(length);
    const { bytes, used } = block;
    bytes.writeUInt16LE(record.length, used);
    bytes.writeUInt16LE(profile.length, used + 2);
    bytes.writeUInt16LE(ticketBytes, used + 4);
    bytes.set(record, used + HEADER_BYTES);
    bytes.set(profile, used + HEADER_BYTES + record.length);
    if (ticketBytes > 0) bytes.write(tickets, used + length - ticketBytes);
    this.#positions.set(name, block.from + used);
    block.names.push(name);
    block.used += length;
    block.weight += INDEX_BYTES + 2 * name.length;
    this.#weight += INDEX_BYTES + 2 * name.length;
    while (this.#weight > this.#maxBytes) this.#dropOldest();
  }

  /** Removes and returns an agent's entry, whose bytes are views of the cache. */
  take(name: string): CachedAgent | undefined {
    const position = this.#positions.get(name);
    if (position === undefined) return undefined;
    this.#positions.delete(name);
    const oldest = this.#blocks.at(0) as Block;
    const { bytes } = this.#blocks.at(Math.floor((position - oldest.from) / BLOCK_BYTES)) as Block;
    const at = position % BLOCK_BYTES;
    const profileAt = at + HEADER_BYTES + bytes.readUInt16LE(at);
    const ticketsAt = profileAt + bytes.readUInt16LE(at + 2);
    return {
      record: bytes.subarray(at + HEADER_BYTES, profileAt),
      profile: bytes.subarray(profileAt, ticketsAt),
      tickets: bytes.toString("utf8", ticketsAt, ticketsAt + bytes.readUInt16LE(at + 4)),
    };
  }

  clear(): void {
    this.#positions.clear();
    this.#blocks = new Fifo();
    this.#weight = 0;
  }

  #blockFor(length: number): Block {
    const newest = this.#blocks.at(this.#blocks.length - 1);
    if (newest !== undefined && newest.used + length <= BLOCK_BYTES) return newest;
    const from = newest === undefined ? 0 : newest.from + BLOCK_BYTES;
    const bytes = Buffer.allocUnsafeSlow(BLOCK_BYTES);
    const block = { from, bytes, names: [], used: 0, weight: BLOCK_BYTES };
    this.#blocks.push(block);
    this.#weight += BLOCK_BYTES;
    return block;
  }

  #dropOldest(): void {
    const { from, names, weight } = this.#blocks.shift() as Block;
    this.#weight -= weight;
    for (const name of names)
      if ((this.#positions.get(name) ?? from) < from + BLOCK_BYTES) this.#positions.delete(name);
  }
}
