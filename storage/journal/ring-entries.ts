import { copyBytes, type WordMemory } from "../../mailbox/copy.ts";
import { FRAME_BYTES } from "../../mailbox/frame.ts";
import * as Frame from "../../mailbox/frame-fields.ts";
import { type Header, writeHeader } from "../../mailbox/header.ts";
import {
  ENTRY_BYTES,
  ENTRY_DATA,
  ENTRY_ITEM_BYTES,
  EntryKind,
  type MessageName,
  OPENED_DATA,
  REPLAYED,
  SENT_BYTES,
  writeEntry,
  writeSent,
} from "../../mailbox/journal-entry.ts";
import { FULL, type Ring } from "../../mailbox/ring.ts";
import type { PayloadCodec } from "../../mailbox/values/payload.ts";
import type { RingSpace } from "./ring-space.ts";

/** Encodes single entries into a thread's ring, in the open cycle. A method that returns false has found no space. */
export class RingEntries {
  readonly #ring: Ring;
  readonly #space: RingSpace;

  constructor(ring: Ring, space: RingSpace) {
    this.#ring = ring;
    this.#space = space;
  }

  /** Writes the prepared message. Returns the first word of its entry, or FULL. */
  writeMessage(header: Header, codec: PayloadCodec, length: number): number {
    const bytes = FRAME_BYTES + length;
    // Write handovers first: this message may be one of them coming back.
    this.#space.writeHandedOver();
    if (!this.#space.hasRoomForMessage(bytes)) return FULL;
    const word = this.#space.claim(bytes);
    if (word === FULL) return FULL;
    const { words, doubles } = this.#ring;
    writeHeader(words, doubles, word, bytes, header);
    if (length > 0) codec.copyTo(this.#ring, Frame.data(word), length);
    return word;
  }

  /** Writes the end of a dead letter that is sent again, and returns its first word. The caller has checked the space. */
  writeReplayed({ origin, sequence }: MessageName): number {
    const length = ENTRY_BYTES + ENTRY_ITEM_BYTES;
    const word = this.#space.claim(length);
    writeEntry(this.#ring.words, word, length, EntryKind.DONE, 1, REPLAYED);
    this.#ring.doubles.set([origin, sequence], (word + ENTRY_DATA) >>> 1);
    return word;
  }

  /** Writes a message from its frame at `at`. */
  writeFrame(memory: WordMemory, at: number): boolean {
    const length = Frame.length(memory.words, at);
    const word = this.#space.claim(length);
    if (word === FULL) return false;
    copyBytes(memory, at, this.#ring, word, length);
    return true;
  }

  /** Throws if there is no space, because it was reserved. */
  writeSent(key: readonly [number, number], place: number, digest: number): void {
    const word = this.#space.claim(SENT_BYTES);
    if (word === FULL)
      throw new Error(`no room in the journal's ring: free=${this.#space.freeCells()}`);
    writeSent(this.#ring, word, key, place, digest);
  }

  /** Writes an entry about an event, which waits for the checkpoint. */
  writeEvent(entry: Uint8Array): boolean {
    if (!this.#space.hasRoomFor([entry.length - FRAME_BYTES])) return false;
    this.#ring.bytes.set(entry, 4 * this.#ring.tryClaim(entry.length));
    return true;
  }

  /** Writes an entry without items. */
  writeEmpty(kind: number, detail: number): boolean {
    const word = this.#space.hasRoomFor([0]) ? this.#space.claim(ENTRY_BYTES) : FULL;
    if (word === FULL) return false;
    writeEntry(this.#ring.words, word, ENTRY_BYTES, kind, 0, detail);
    return true;
  }

  /** Writes the start of an operation. */
  writeOpened(operation: number, plan: Uint8Array): boolean {
    const length = OPENED_DATA * 4 + plan.length;
    if (!this.#space.hasRoomForEntry(length)) return false;
    const word = this.#space.claim(length);
    if (word === FULL) return false;
    const { words, doubles, bytes } = this.#ring;
    writeEntry(words, word, length, EntryKind.OPENED, plan.length, 0);
    doubles[(word + ENTRY_DATA) >>> 1] = operation;
    bytes.set(plan, (word + OPENED_DATA) * 4);
    return true;
  }

  /** Writes the end of an operation. */
  writeClosed(operation: number): boolean {
    const word = this.#space.claim(OPENED_DATA * 4);
    if (word === FULL) return false;
    const { words, doubles } = this.#ring;
    writeEntry(words, word, OPENED_DATA * 4, EntryKind.CLOSED, 0, 0);
    doubles[(word + ENTRY_DATA) >>> 1] = operation;
    return true;
  }
}
