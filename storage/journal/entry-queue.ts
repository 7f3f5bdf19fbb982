import type { ThreadContext } from "../../actors/thread/context.ts";
import { copyBytes, type WordMemory } from "../../mailbox/copy.ts";
import { Fifo } from "../../mailbox/fifo.ts";
import { FRAME_BYTES } from "../../mailbox/frame.ts";
import * as Frame from "../../mailbox/frame-fields.ts";
import { emptyHeader } from "../../mailbox/header.ts";
import { entryMemory, entryRoom } from "../../mailbox/journal-entry.ts";
import { SLOT_FRAME } from "../../mailbox/layout.ts";
import { EMPTY } from "../../mailbox/mailboxes.ts";
import { FOR_JOURNAL } from "../../mailbox/overflow-store.ts";
import { FULL, type Ring } from "../../mailbox/ring.ts";

/** The frame whose payload is an entry that waits in the overflow. */
const WRAPPER = emptyHeader();

/**
 * A worker's journal ring, for entries that must commit with the open cycle however full the ring is. One that does not fit
 * waits in the overflow, which outlasts the worker, or in the heap while the overflow cannot be written.
 */
export class EntryQueue {
  readonly #thread: ThreadContext;
  readonly #ring: Ring;
  readonly #fits: (bytes: number) => boolean;
  readonly #waiting = new Fifo<number | WordMemory>();

  /** `fits` says whether the ring may take an entry of that length now. */
  constructor(thread: ThreadContext, ring: Ring, fits: (bytes: number) => boolean) {
    this.#thread = thread;
    this.#ring = ring;
    this.#fits = fits;
  }

  /** True when no entry waits outside the ring. */
  get isEmpty(): boolean {
    return this.#waiting.length === 0;
  }

  /** Claims space in the ring; FULL if the entry does not fit. */
  tryClaim(bytes: number): number {
    return this.#fits(bytes) ? this.#ring.tryClaim(bytes) : FULL;
  }

  /** Appends a copy of the entry at `word`. */
  add(from: WordMemory, word: number): void {
    const length = Frame.length(from.words, word);
    if (this.#waiting.length === 0 && this.#tryCopy(from, word)) return;
    const { view, counters } = this.#thread;
    const bytes = from.bytes.subarray(4 * word, 4 * word + length);
    const ref = view.overflow.hasRoom
      ? view.overflow.putOutgoing(WRAPPER, bytes, length, FOR_JOURNAL, counters.cycle)
      : EMPTY;
    if (ref !== EMPTY) {
      this.#waiting.push(ref);
      return;
    }
    const copy = entryMemory(new ArrayBuffer(entryRoom(length)));
    copy.bytes.set(bytes);
    this.#waiting.push(copy);
  }

  #tryCopy(from: WordMemory, word: number): boolean {
    const length = Frame.length(from.words, word);
    const to = this.tryClaim(length);
    if (to !== FULL) copyBytes(from, word, this.#ring, to, length);
    return to !== FULL;
  }

  /** Takes over an entry that a predecessor has left in the overflow. */
  adopt(ref: number): void {
    this.#waiting.push(ref);
  }

  /** Moves the waiting entries into the ring; false if some are left. */
  writeWaiting(): boolean {
    const waiting = this.#waiting;
    while (waiting.length > 0) {
      const entry = waiting.at(0) as number | WordMemory;
      if (!(typeof entry === "number" ? this.#tryMove(entry) : this.#tryCopy(entry, 0)))
        return false;
      waiting.shift();
    }
    return true;
  }

  #tryMove(ref: number): boolean {
    const { overflow } = this.#thread.view;
    const wrapped = this.#fits(overflow.lengthOf(ref) - FRAME_BYTES) && overflow.tryRead(ref);
    if (!wrapped || !this.#tryCopy(wrapped, Frame.data(SLOT_FRAME))) return false;
    overflow.end(ref, this.#thread.counters.cycle);
    return true;
  }
}
