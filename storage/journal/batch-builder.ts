import { copyBytes, type WordMemory } from "../../mailbox/copy.ts";
import * as Frame from "../../mailbox/frame-fields.ts";
import { JOURNAL_BATCH_BYTES, sealBatch } from "../../mailbox/journal-batch.ts";
import {
  DEAD_BYTES,
  type DeadMark,
  ENTRY_BYTES,
  ENTRY_DATA,
  type EntryMemory,
  entryMemory,
  entryRoom,
  writeDead,
  writeEntry,
} from "../../mailbox/journal-entry.ts";

/** Builds a batch: consecutive entries, with space for the header in front. */
export class BatchBuilder {
  #memory: EntryMemory = entryMemory(new ArrayBuffer(256 * 1024));
  #end = JOURNAL_BATCH_BYTES;
  #count = 0;

  get count(): number {
    return this.#count;
  }

  /** Valid until the next entry is added. */
  get memory(): EntryMemory {
    return this.#memory;
  }

  /** Bytes of its entries. */
  get length(): number {
    return this.#end - JOURNAL_BATCH_BYTES;
  }

  clear(): void {
    this.#end = JOURNAL_BATCH_BYTES;
    this.#count = 0;
  }

  /** Copies the entry at `word` of other memory, and returns its word in {@link memory}. */
  add(from: WordMemory, word: number): number {
    const length = Frame.length(from.words, word);
    const at = this.#claim(length);
    copyBytes(from, word, this.#memory, at >>> 2, length);
    // The copy is of whole words.
    for (let end = at + length; end % 4 !== 0; end++) this.#memory.bytes[end] = 0;
    return at >>> 2;
  }

  /** Adds a text entry. */
  addText(kind: number, text: string): void {
    const bytes = new TextEncoder().encode(text);
    const at = this.#claim(ENTRY_BYTES + bytes.length);
    writeEntry(this.#memory.words, at >>> 2, ENTRY_BYTES + bytes.length, kind, bytes.length, 0);
    this.#memory.bytes.set(bytes, at + ENTRY_DATA * 4);
  }

  /** Adds the entry that marks a message as a dead letter. */
  addDead(mark: DeadMark): void {
    const at = this.#claim(DEAD_BYTES);
    writeDead(this.#memory, at >>> 2, mark);
  }

  /** Adds a DONE or BROUGHT entry with these messages (origin, sequence, …; at least one). */
  addNames(kind: number, detail: number, names: readonly number[]): void {
    const length = ENTRY_BYTES + names.length * 8;
    const word = this.#claim(length) >>> 2;
    writeEntry(this.#memory.words, word, length, kind, names.length / 2, detail);
    this.#memory.doubles.set(names, (word + ENTRY_DATA) >>> 1);
  }

  /** Adds an entry of this kind and items of (double, word, word). */
  addItems(kind: number, items: readonly (readonly [number, number, number])[]): void {
    const length = ENTRY_BYTES + items.length * 16;
    let word = this.#claim(length) >>> 2;
    const { words, doubles } = this.#memory;
    writeEntry(words, word, length, kind, items.length, 0);
    word += ENTRY_DATA;
    for (const [subject, first, second] of items) {
      doubles[word >>> 1] = subject;
      words[word + 2] = first;
      words[word + 3] = second;
      word += 4;
    }
  }

  /** Seals the batch. The returned bytes are valid until the next change. */
  seal(sequence: number, ordinal: number): Uint8Array {
    sealBatch(this.#memory, this.length, this.#count, sequence, ordinal);
    return this.#memory.bytes.subarray(0, this.#end);
  }

  /** Calls `visit` with the first word of each entry. */
  visit(visit: (memory: EntryMemory, word: number, place: number) => void): void {
    const memory = this.#memory;
    for (let at = JOURNAL_BATCH_BYTES, place = 0; at < this.#end; place++) {
      visit(memory, at >>> 2, place);
      at += entryRoom(Frame.length(memory.words, at >>> 2));
    }
  }

  /** Reserves space for one entry, with zeroed padding, and returns its byte offset. */
  #claim(length: number): number {
    const at = this.#end;
    const end = at + entryRoom(length);
    if (end > this.#memory.bytes.length) this.#grow(end);
    // The checksum covers the padding too, so clear what an earlier batch left there.
    this.#memory.doubles[end / 8 - 1] = 0;
    this.#end = end;
    this.#count++;
    return at;
  }

  #grow(bytes: number): void {
    const larger = entryMemory(new ArrayBuffer(2 ** (32 - Math.clz32(bytes))));
    larger.bytes.set(this.#memory.bytes);
    this.#memory = larger;
  }
}
