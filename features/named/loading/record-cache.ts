import { hashOf } from "../../../actors/thread/names.ts";

/** An entry begins with the lengths of its name, record, profile and tickets, in two bytes each. */
const HEADER_BYTES = 8;
/** Larger entries are not kept: for those, the round trip to the store is a small part of a load. */
const MAX_ENTRY_BYTES = 8 * 1024;
/** The index has a slot for this many bytes of the cache, which is about the smallest entry. */
const BYTES_PER_SLOT = 128;
/** A slot's hash and position. */
const SLOT_BYTES = 12;
/** A name is in one of this many adjacent slots. */
const WAYS = 8;

/** What an agent leaves behind. The store has the same. */
export interface CachedAgent {
  readonly record: Uint8Array;
  readonly profile: Uint8Array;
  /** See `TicketBook.toText`; empty if the book was not in memory. */
  readonly tickets: string;
}

/**
 * The records of the agents that have lost their rows most recently, so that their next call need not wait for the
 * store. They are in a circular log with a set-associative index, and both drop their oldest entry when they are full.
 * Nothing is in the heap, which V8 lets grow to several times its live size.
 */
export class RecordCache {
  readonly #log: Buffer;
  readonly #hashes: Int32Array;
  /** By slot: where its entry begins; 0 for none. Positions only grow, and are taken modulo the log's length. */
  readonly #positions: Float64Array;
  /** The position of the next entry. */
  #head: number;

  /** The memory counts only once it is used. */
  constructor(maxBytes: number) {
    const slots = WAYS * Math.ceil(maxBytes / BYTES_PER_SLOT / WAYS);
    this.#log = Buffer.allocUnsafeSlow(Math.floor(maxBytes - slots * SLOT_BYTES));
    this.#hashes = new Int32Array(slots);
    this.#positions = new Float64Array(slots);
    // So that position 0 counts as overwritten.
    this.#head = 2 * this.#log.length;
  }

  /** Replaces the agent's entry by a copy of these values, or removes it if they are too large. */
  put(name: string, { record, profile, tickets }: CachedAgent): void {
    const log = this.#log;
    const hash = hashOf(name) | 0;
    this.#remove(name, hash);
    const nameBytes = Buffer.byteLength(name);
    const ticketBytes = Buffer.byteLength(tickets);
    const length = HEADER_BYTES + nameBytes + record.length + profile.length + ticketBytes;
    if (length > Math.min(MAX_ENTRY_BYTES, log.length)) return;
    const untilEnd = log.length - (this.#head % log.length);
    if (length > untilEnd) this.#head += untilEnd;
    const at = this.#head % log.length;
    const recordAt = at + HEADER_BYTES + nameBytes;
    log.writeUInt16LE(nameBytes, at);
    log.writeUInt16LE(record.length, at + 2);
    log.writeUInt16LE(profile.length, at + 4);
    log.writeUInt16LE(ticketBytes, at + 6);
    log.write(name, at + HEADER_BYTES, nameBytes);
    log.set(record, recordAt);
    log.set(profile, recordAt + record.length);
    if (ticketBytes > 0) log.write(tickets, at + length - ticketBytes, ticketBytes);
    const slot = this.#oldestSlot(hash);
    this.#hashes[slot] = hash;
    this.#positions[slot] = this.#head;
    this.#head += length;
  }

  /** Removes and returns an agent's entry. Its bytes are views, which the next {@link put} may overwrite. */
  take(name: string): CachedAgent | undefined {
    const log = this.#log;
    const at = this.#remove(name, hashOf(name) | 0);
    if (at === undefined) return undefined;
    const recordAt = at + HEADER_BYTES + log.readUInt16LE(at);
    const profileAt = recordAt + log.readUInt16LE(at + 2);
    const ticketsAt = profileAt + log.readUInt16LE(at + 4);
    return {
      record: log.subarray(recordAt, profileAt),
      profile: log.subarray(profileAt, ticketsAt),
      tickets: log.toString("utf8", ticketsAt, ticketsAt + log.readUInt16LE(at + 6)),
    };
  }

  /** Frees the slot of the agent's entry, and returns that entry's offset in the log; undefined if it has none. */
  #remove(name: string, hash: number): number | undefined {
    const log = this.#log;
    const first = this.#firstSlot(hash);
    for (let slot = first; slot < first + WAYS; slot++) {
      if (this.#hashes[slot] !== hash || this.#positions[slot] < this.#head - log.length) continue;
      const at = this.#positions[slot] % log.length;
      const nameAt = at + HEADER_BYTES;
      if (log.toString("utf8", nameAt, nameAt + log.readUInt16LE(at)) !== name) continue;
      this.#positions[slot] = 0;
      return at;
    }
    return undefined;
  }

  #oldestSlot(hash: number): number {
    const first = this.#firstSlot(hash);
    let oldest = first;
    for (let slot = first + 1; slot < first + WAYS; slot++)
      if (this.#positions[slot] < this.#positions[oldest]) oldest = slot;
    return oldest;
  }

  #firstSlot(hash: number): number {
    return WAYS * ((hash >>> 0) % (this.#hashes.length / WAYS));
  }
}
