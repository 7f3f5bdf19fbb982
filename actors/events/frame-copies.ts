import { copyBytes } from "../../mailbox/copy.ts";
import * as Frame from "../../mailbox/frame-fields.ts";
import { entryMemory, entryRoom } from "../../mailbox/journal-entry.ts";
import type { FrameMemory } from "../../mailbox/ring.ts";

const BLOCK_BYTES = 256 * 1024;

/** Copies frames into shared blocks, because a buffer for each would cost a garbage collection much more. */
export class FrameCopies {
  /** The block that has the last copy. */
  memory: FrameMemory = entryMemory(new ArrayBuffer(0));
  #usedBytes = 0;

  /** Copies the frame at `word`, and returns its word in {@link memory}. */
  add(from: FrameMemory, word: number): number {
    const length = Frame.length(from.words, word);
    const room = entryRoom(length);
    if (this.#usedBytes + room > this.memory.bytes.length) {
      this.memory = entryMemory(new ArrayBuffer(Math.max(BLOCK_BYTES, room)));
      this.#usedBytes = 0;
    }
    const at = this.#usedBytes / 4;
    copyBytes(from, word, this.memory, at, length);
    this.#usedBytes += room;
    return at;
  }
}
