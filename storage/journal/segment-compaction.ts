import * as Frame from "../../mailbox/frame-fields.ts";
import { readBatch, SEGMENT_BYTES, visitEntries } from "../../mailbox/journal-batch.ts";
import { ENTRY_DATA, EntryKind, type EntryMemory, entryRoom } from "../../mailbox/journal-entry.ts";
import type { BatchBuilder } from "./batch-builder.ts";
import type { JournalFiles } from "./journal-files.ts";
import type { LiveEntries } from "./journal-live.ts";
import { JournalCorruptError, readMemory, segmentName } from "./journal-segments.ts";

/**
 * Compacts the oldest segment: its live entries are appended to the journal again, a chunk per batch. Entries that only
 * end something (finished messages, closed operations) are dropped, because no older segment remains.
 */
export class SegmentCompaction {
  readonly #memory: EntryMemory;
  readonly #words: number[] = [];
  readonly #ordinals: number[] = [];
  #next = 0;

  /** Reads the first `bytes` of a segment. Throws JournalCorruptError, or the file system's error. */
  constructor(files: JournalFiles, number: number, bytes: number) {
    const name = segmentName(number);
    this.#memory = readMemory(files, name);
    for (let offset = SEGMENT_BYTES; offset < bytes; ) {
      const batch = readBatch(this.#memory, offset, bytes);
      if ("fault" in batch) throw new JournalCorruptError(name, offset, batch.fault);
      visitEntries(this.#memory, batch, (word, ordinal) => {
        this.#words.push(word);
        this.#ordinals.push(ordinal);
      });
      offset += batch.bytes;
    }
  }

  /** True when all live entries have been drafted. */
  get isDone(): boolean {
    return this.#next === this.#words.length;
  }

  /** Adds the next live entries to the draft, until it has grown by `chunkBytes`. Returns their size, bytes. */
  draft(draft: BatchBuilder, live: LiveEntries, chunkBytes: number): number {
    const { words, doubles } = this.#memory;
    let liveBytes = 0;
    for (const end = draft.length + chunkBytes; !this.isDone && draft.length < end; this.#next++) {
      const word = this.#words[this.#next];
      if (live.kept(this.#memory, word) !== this.#ordinals[this.#next]) continue;
      draft.add(this.#memory, word);
      liveBytes += entryRoom(Frame.length(words, word));
      const kind = Frame.kind(words, word);
      const letter = kind === EntryKind.ACCEPT ? live.letterOf(doubles, word) : undefined;
      if (letter !== undefined) draft.addDead(letter.mark);
      if (kind !== EntryKind.OPENED) continue;
      const operation = doubles[(word + ENTRY_DATA) >>> 1];
      const outcomes = [...(live.operations.get(operation)?.outcomes ?? [])];
      draft.addItems(
        EntryKind.OUTCOMES,
        outcomes.map(([agent, outcome]) => [operation, agent, outcome] as const),
      );
    }
    return liveBytes;
  }
}
