import * as Frame from "../../mailbox/frame-fields.ts";
import { readBatch, SEGMENT_BYTES } from "../../mailbox/journal-batch.ts";
import { ENTRY_DATA, EntryKind, type EntryMemory, entryRoom } from "../../mailbox/journal-entry.ts";
import type { BatchBuilder } from "./batch-builder.ts";
import type { JournalFiles } from "./journal-files.ts";
import type { IndexedSegment } from "./journal-index.ts";
import type { LiveEntries } from "./journal-live.ts";
import { JournalCorruptError, readMemory, segmentName } from "./journal-segments.ts";

/**
 * Compacts the oldest segment: its live entries are appended to the journal again, a chunk per batch. Entries that only
 * end something (finished messages, closed operations) are dropped, because no older segment remains.
 */
export class SegmentCompaction {
  readonly #memory: EntryMemory;
  readonly #segment: IndexedSegment;
  #next = 0;

  /** Reads a segment with live entries, into `spare` if that suits. Throws JournalCorruptError, or the file system's error. */
  constructor(files: JournalFiles, segment: IndexedSegment, spare: ArrayBufferLike | undefined) {
    const name = segmentName(segment.number);
    this.#segment = segment;
    this.#memory = readMemory(files, name, spare);
    for (let offset = SEGMENT_BYTES; offset < segment.bytes;) {
      const batch = readBatch(this.#memory, offset, segment.bytes);
      if ("fault" in batch) throw new JournalCorruptError(name, offset, batch.fault);
      offset += batch.bytes;
    }
  }

  /** The memory that has the segment. */
  get buffer(): ArrayBufferLike {
    return this.#memory.bytes.buffer;
  }

  /** True when all live entries have been drafted. */
  get isDone(): boolean {
    return this.#next === this.#segment.count;
  }

  /** Adds the next live entries to the draft, until it has grown by `chunkBytes`. Returns their size, bytes. */
  draft(draft: BatchBuilder, live: LiveEntries, chunkBytes: number): number {
    const { words, doubles } = this.#memory;
    const { first, places } = this.#segment;
    let liveBytes = 0;
    for (const end = draft.length + chunkBytes; !this.isDone && draft.length < end; this.#next++) {
      const word = places[2 * this.#next] / 4;
      if (live.kept(this.#memory, word) !== first + this.#next) continue;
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
