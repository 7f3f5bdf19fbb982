import type { Topology } from "../../base/coordination/topology/topology.ts";
import * as Frame from "../../mailbox/frame-fields.ts";
import { JOURNAL_BATCH_BYTES } from "../../mailbox/journal-batch.ts";
import { EntryKind } from "../../mailbox/journal-entry.ts";
import { JOURNAL_RETAINS } from "../../mailbox/layout.ts";
import type { BatchBuilder } from "./batch-builder.ts";
import { FinishedMessages } from "./finished-messages.ts";
import type { JournalFiles } from "./journal-files.ts";
import type { IndexedSegment, JournalIndex } from "./journal-index.ts";
import { SegmentCompaction } from "./segment-compaction.ts";

/** Minimum size of the closed segments before the oldest is deleted, in full segments. */
const MIN_SEGMENTS = 4;
/** Further segments before live entries are rewritten. Most of those end meanwhile, and their segment then need not be read. */
const EXTRA_SEGMENTS = 2;
/**
 * Extra segments kept while a node is partitioned. If it loses its sectors, it must replay what it handled. Older
 * messages are only logged.
 */
const RETAINED_SEGMENTS = 32;
/** Beyond those segments, the journal grows to this multiple of its live entries before they are rewritten. */
const MAX_GROWTH = 2;

/** Bytes that a batch rewrites for each byte of its new entries, so that compaction overtakes any load. */
const PACE = 2;
/** Limits on that, bytes. The lower one is small, so that a few new entries do not wait long. */
const MIN_CHUNK_BYTES = 512 * 1024;
const MAX_CHUNK_BYTES = 512 * 1024 * 1024;
/** Reading a byte counts as rewriting this much. */
const READ_COST = 1 / 8;
/** Maximum segments deleted after one batch. Each takes a sync of the directory, for which the next batch waits. */
const MAX_DELETIONS = 16;

/** Maximum memory that is kept for reading segments while none is to be read, bytes. */
const MAX_SPARE_BYTES = 24 * 1024 * 1024;

/** The part of the writer's ports that compaction uses. */
export interface CompactorPorts {
  readonly files: JournalFiles;
  /** The writer's shared status words (`layout.ts`). */
  readonly control: Int32Array;
  /** The size at which a segment is full, bytes. */
  readonly segmentBytes: number;
  /** Given if sectors move between nodes. Compaction then keeps each sector's recently finished messages. */
  readonly topology?: Topology;
}

/**
 * Keeps the journal's size in proportion to its live entries. Segments go oldest first, because a later one may end the
 * entries of an earlier one. A segment without live entries is deleted unread. The live entries of any other are appended again,
 * but only while the journal is too large.
 *
 * In each method, `closed` is the number of segments that take no more entries.
 */
export class JournalCompactor {
  /** True when a batch is to be written for compaction alone. */
  isDue = false;
  readonly #ports: CompactorPorts;
  readonly #index: JournalIndex;
  /** Undefined on a single node. */
  readonly #finished: FinishedMessages | undefined;
  /** By segment: what compaction has written to it besides live entries, bytes. Another pass would write that again. */
  readonly #carried = new WeakMap<IndexedSegment, number>();
  /** The segment of which a part has been rewritten. */
  #running: SegmentCompaction | undefined;
  /** The memory of the last segment that was read, for the next one. */
  #spare: ArrayBufferLike | undefined;
  /** The segments up to this number are compacted however few there are. */
  #compactThrough = 0;
  /** Of the last draft: the segments that it makes unnecessary, its entries before the new ones, and its carried bytes. */
  #drafted = { segments: 0, entries: 0, carriedBytes: 0 };

  /** Throws JournalCorruptError when the files of a node are damaged. */
  constructor(ports: CompactorPorts, index: JournalIndex) {
    this.#ports = ports;
    this.#index = index;
    this.#finished = ports.topology && FinishedMessages.of(ports.files);
  }

  /** Has the next batches rewrite the live entries of all segments so far. They must be closed. */
  compactAll(): void {
    const { segments } = this.#index;
    this.#compactThrough = segments.at(-1)?.number ?? 0;
    this.review(segments.length);
  }

  /** Whether a segment is left that {@link compactAll} has to delete. */
  get isCompactingAll(): boolean {
    return this.#isForced(0);
  }

  /** Updates {@link isDue}. */
  review(closed: number): void {
    this.isDue =
      this.#mayDelete(0, closed) && (this.#running !== undefined || this.#isTooLarge(0, closed, 0));
    // It may be as large as the largest batch.
    if ((this.#spare?.byteLength ?? 0) > MAX_SPARE_BYTES && !this.isDue) this.#spare = undefined;
  }

  /** Forgets the progress within a segment, because the last draft has not reached the disk. */
  reset(): void {
    this.#running = undefined;
    this.isDue = false;
  }

  /** How many of the oldest segments the next batch will make unnecessary without writing anything for them. */
  deadSegments(closed: number): number {
    const { segments } = this.#index;
    const most = this.#finished === undefined ? Math.min(closed, MAX_DELETIONS) : 0;
    let count = 0;
    while (count < most && segments[count].liveBytes === 0 && this.#mayDelete(count, closed))
      count++;
    return count;
  }

  /**
   * Adds old entries to a draft, which will get `newBytes` of new ones. Returns how many of the oldest segments can be
   * deleted once it is on disk. Throws JournalCorruptError, or the file system's error.
   */
  draft(draft: BatchBuilder, closed: number, newBytes: number): number {
    const { segments, live } = this.#index;
    const before = draft.length;
    let budgetBytes = Math.min(MAX_CHUNK_BYTES, Math.max(MIN_CHUNK_BYTES, PACE * newBytes));
    let liveBytes = 0;
    let done = 0;
    for (; done < MAX_DELETIONS && this.#mayDelete(done, closed); done++) {
      const segment = segments[done];
      if (segment.liveBytes > 0) {
        const isNew = this.#running === undefined;
        if (budgetBytes <= 0 || (isNew && !this.#isTooLarge(done, closed, newBytes + liveBytes)))
          break;
        this.#running ??= new SegmentCompaction(this.#ports.files, segment, this.#spare);
        this.#spare = this.#running.buffer;
        const rewritten = this.#running.draft(draft, live, budgetBytes);
        liveBytes += rewritten;
        budgetBytes -= rewritten + (isNew ? READ_COST * segment.bytes : 0);
        if (!this.#running.isDone) break;
      }
      this.#running = undefined;
    }
    if (done > 0) this.#draftFinished(draft, segments[done - 1]);
    const isOwn = draft.length > before || (newBytes === 0 && draft.count > 0);
    const carriedBytes = isOwn ? JOURNAL_BATCH_BYTES + draft.length - liveBytes : 0;
    this.#drafted = { segments: done, entries: draft.count, carriedBytes };
    return done;
  }

  /** The last draft is on disk, and begins with `ordinal`. */
  written(draft: BatchBuilder, ordinal: number): void {
    const { segments, entries, carriedBytes } = this.#drafted;
    const newest = this.#index.segments.at(-1) as IndexedSegment;
    this.#carried.set(newest, (this.#carried.get(newest) ?? 0) + carriedBytes);
    const finished = this.#finished;
    if (finished === undefined) return;
    draft.visit((memory, word, place) => {
      // A rewritten entry does not finish its messages a second time, so they keep their age.
      const isAccept = Frame.kind(memory.words, word) === EntryKind.ACCEPT;
      if (isAccept || place >= entries) finished.apply(memory, word, ordinal + place);
    });
    if (segments > 0)
      finished.rewritten(lastOrdinalOf(this.#index.segments[segments - 1]), ordinal);
  }

  /** Keeps the ids of the messages that were finished recently, up to `last`, because another node may still resend those. */
  #draftFinished(draft: BatchBuilder, last: IndexedSegment): void {
    const { topology } = this.#ports;
    if (this.#finished === undefined || topology === undefined) return;
    for (const [agent, names] of this.#finished.recentUpTo(lastOrdinalOf(last), topology))
      draft.addNames(EntryKind.BROUGHT, agent, names);
  }

  #isForced(oldest: number): boolean {
    const segment = this.#index.segments[oldest];
    return segment !== undefined && segment.number <= this.#compactThrough;
  }

  /** Whether the segment at `oldest` may go, once those before it have. */
  #mayDelete(oldest: number, closed: number): boolean {
    const { control, segmentBytes } = this.#ports;
    if (Atomics.load(control, JOURNAL_RETAINS) === 1)
      return closed - oldest >= MIN_SEGMENTS + RETAINED_SEGMENTS;
    if (this.#isForced(oldest)) return true;
    // A node reads its last batches again when its copy lacks them, so it keeps those however large they are.
    if (this.#finished !== undefined) return closed - oldest >= MIN_SEGMENTS;
    return this.#sizeOf(oldest, closed) >= MIN_SEGMENTS * segmentBytes;
  }

  /** Whether the segments from `oldest` on, with `moreBytes`, are worth rewriting live entries for. */
  #isTooLarge(oldest: number, closed: number, moreBytes: number): boolean {
    if (this.#isForced(oldest)) return true;
    let neededBytes = 0;
    for (const segment of this.#index.segments)
      neededBytes += segment.liveBytes + (this.#carried.get(segment) ?? 0);
    // Agents wait while their new node reads the journal, so that of a node stays shorter.
    const spare = MIN_SEGMENTS + (this.#finished === undefined ? EXTRA_SEGMENTS : 0);
    const limitBytes = MAX_GROWTH * neededBytes + spare * this.#ports.segmentBytes;
    return this.#sizeOf(oldest, closed) + moreBytes >= limitBytes;
  }

  /** A short segment counts as a full one, because each start leaves one. */
  #sizeOf(oldest: number, closed: number): number {
    let bytes = 0;
    for (let at = oldest; at < closed; at++)
      bytes += Math.max(this.#index.segments[at].bytes, this.#ports.segmentBytes);
    return bytes;
  }
}

function lastOrdinalOf({ first, count }: IndexedSegment): number {
  return first + count - 1;
}
