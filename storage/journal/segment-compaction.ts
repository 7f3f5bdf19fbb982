import type { Topology } from "../../coordination/topology/topology.ts";
import * as Frame from "../../mailbox/frame-fields.ts";
import { readBatch, SEGMENT_BYTES, visitEntries } from "../../mailbox/journal-batch.ts";
import {
  ENTRY_DATA,
  EntryKind,
  type EntryMemory,
  entryMemory,
} from "../../mailbox/journal-entry.ts";
import type { BatchBuilder } from "./batch-builder.ts";
import type { FinishedMessages } from "./finished-messages.ts";
import type { JournalFiles } from "./journal-files.ts";
import type { LiveEntries } from "./journal-live.ts";
import { JournalCorruptError, readMemory, segmentName } from "./journal-segments.ts";

/** Bytes rewritten per batch, so that new entries do not wait long. */
const CHUNK_BYTES = 512 * 1024;

/**
 * Compacts the oldest segment: its live entries are appended to the journal again, a chunk per batch. Entries that only
 * end something (finished messages, closed operations) are dropped, because no older segment remains. With several
 * nodes the ids of recently finished messages are kept, because another node may still resend those messages.
 */
export class SegmentCompaction {
  readonly number: number;
  /** The segment's size. */
  readonly bytes: number;
  /** The segment is known to have nothing to rewrite, and is not read. */
  readonly isDead: boolean;
  /** Bytes rewritten so far. */
  rewritten = 0;
  readonly #memory: EntryMemory;
  readonly #words: number[] = [];
  readonly #ordinals: number[] = [];
  #next = 0;

  constructor(files: JournalFiles, number: number, bytes: number, isDead = false) {
    this.number = number;
    this.bytes = bytes;
    this.isDead = isDead;
    const name = segmentName(number);
    this.#memory = isDead ? entryMemory(new ArrayBuffer(0)) : readMemory(files, name);
    for (let offset = SEGMENT_BYTES; !isDead && offset < bytes; ) {
      const batch = readBatch(this.#memory, offset, bytes);
      if ("fault" in batch) throw new JournalCorruptError(name, offset, batch.fault);
      visitEntries(this.#memory, batch, (word, ordinal) => {
        this.#words.push(word);
        this.#ordinals.push(ordinal);
      });
      offset += batch.bytes;
    }
  }

  /** The ordinal of the segment's last entry; 0 if it has none. */
  get lastOrdinal(): number {
    return this.#ordinals.at(-1) ?? 0;
  }

  /** Adds the segment's recently finished messages. Call it with the last chunk: until then more may finish. */
  draftFinished(draft: BatchBuilder, finished: FinishedMessages, topology: Topology): void {
    const before = draft.length;
    for (const [agent, names] of finished.recentUpTo(this.lastOrdinal, topology))
      draft.addNames(EntryKind.BROUGHT, agent, names);
    this.rewritten += draft.length - before;
  }

  /** Adds the next chunk of live entries to the draft; true when it was the last. */
  draft(draft: BatchBuilder, live: LiveEntries<number>): boolean {
    const { words, doubles } = this.#memory;
    let bytes = 0;
    for (; this.#next < this.#words.length && bytes < CHUNK_BYTES; this.#next++) {
      const word = this.#words[this.#next];
      if (live.kept(this.#memory, word) !== this.#ordinals[this.#next]) continue;
      draft.add(this.#memory, word);
      bytes += Frame.length(words, word);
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
      bytes += outcomes.length * 16;
    }
    this.rewritten += bytes;
    return this.#next === this.#words.length;
  }
}
