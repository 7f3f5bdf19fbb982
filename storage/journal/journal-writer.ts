import { isCopyBehind, journalDoubles } from "../../actors/thread/journal-memory.ts";
import { RetryLock, releaseRetryLock, tryRetryLock } from "../../actors/thread/retry-lock.ts";
import type { StoreProgress } from "../../actors/thread/store-progress.ts";
import { attempt } from "../../base/coordination/primitives/values.ts";
import * as Frame from "../../mailbox/frame-fields.ts";
import { SEGMENT_BYTES, segmentHeader } from "../../mailbox/journal-batch.ts";
import {
  EntryKind,
  type EntryMemory,
  entryMemory,
  NOTHING_LIVE,
} from "../../mailbox/journal-entry.ts";
import {
  CELL_BYTES,
  EVERYTHING,
  JOURNAL_BATCHES,
  JOURNAL_DRAIN_REQUESTED,
  JOURNAL_ERRNO,
  JOURNAL_KIB,
  JOURNAL_REQUESTED,
  JOURNAL_STATE,
  JOURNAL_UNSAVED,
  JOURNAL_WRITTEN_F64,
  JournalState,
} from "../../mailbox/layout.ts";
import type { Ring } from "../../mailbox/ring.ts";
import { BatchBuilder } from "./batch-builder.ts";
import { DrainedEntries } from "./drained-entries.ts";
import { FlushBarrier } from "./flush-barrier.ts";
import { type CompactorPorts, JournalCompactor } from "./journal-compactor.ts";
import type { JournalExtent } from "./journal-extent.ts";
import type { JournalFile } from "./journal-files.ts";
import { emptySegment, type IndexedSegment, JournalIndex } from "./journal-index.ts";
import { segmentName } from "./journal-segments.ts";
import type { JournalStart } from "./journal-start.ts";

/** Delay before a failed disk write is retried, ms. */
export const JOURNAL_RETRY_MS = 250;

/** Passes over the entries per batch: see {@link passOf}. */
const PASSES = 3;

/** Drained entries of this size are written without a request, bytes. */
const MAX_UNWRITTEN_BYTES = 16 * 1024 * 1024;

/** While the disk fails, the rings are drained up to this size, bytes. They then fill, and stored agents wait. */
const MAX_FAILING_BYTES = 64 * 1024 * 1024;

/** A byte position in a journal. */
export interface JournalPlace {
  readonly segment: number;
  readonly offset: number;
}

/** The writer's dependencies. */
export interface JournalWriterPorts extends CompactorPorts {
  /** By thread: the ring through which it submits entries. */
  readonly rings: readonly Ring[];
  /** The mesh's identity as JSON; written in every segment, and whenever `wallOffsetMs` has changed. */
  readonly mesh: (wallOffsetMs: number) => string;
  /** See `run-clocks.ts`. */
  readonly wallOffsetMs?: () => number;
  /** The table of message shapes as JSON; the same string while the table is unchanged. */
  readonly shapes: () => string;
  /** Wakes a thread that waits for its entries to reach the disk. */
  readonly wake: (thread: number) => void;
  /** Called when a batch is on disk; returns when the batch may be acknowledged. */
  readonly written?: (end: JournalPlace) => void;
  /** Called before and after each sync of a segment. */
  readonly syncs?: { begin(): void; end(): void };
  /** Records the journal's extent; `write` returns false on failure. `isSynced`: the newest segment is on disk. */
  readonly extent?: {
    write(extent: JournalExtent, isSynced: boolean): boolean;
    advance?(extent: JournalExtent): void;
    remove(): void;
  };
  /** Shared with the SQLite store, if there is one. */
  readonly progress?: StoreProgress;
}

/**
 * The journal's single writer, with group commit. It collects the entries of all threads, writes them as one batch,
 * syncs, and then tells the threads. Entries that arrive meanwhile form the next batch. So a commit waits for no other
 * thread, and many entries share it. Between two batches it drains the workers' rings into its own memory. Main's entries
 * stay in their ring, where main can withdraw them.
 *
 * Each batch is a consistent cut. An effect is always submitted after its cause. The rings are polled until none
 * changes between two passes, so every entry before that moment has its causes in this batch or an earlier one. No batch is
 * written while a worker's flush is incomplete: see `flush-barrier.ts`.
 */
export class JournalWriter {
  readonly #ports: JournalWriterPorts;
  readonly #start: JournalStart;
  readonly #index: JournalIndex;
  readonly #compactor: JournalCompactor;
  readonly #barrier: FlushBarrier;
  readonly #draft = new BatchBuilder();
  readonly #drained = new DrainedEntries();
  /** Kept until they are on disk. */
  #inherited: readonly Uint8Array[];
  readonly #tails: Int32Array;
  readonly #controlDoubles: Float64Array;
  #file: JournalFile | undefined;
  #number: number;
  /** Size of the open segment, or of the last one while none is open. */
  #bytes: number;
  #sequence: number;
  #ordinal: number;
  #shapes = "";
  /** The store's count of commits that is on disk, and the one that is once the draft has been written. */
  #storeCommits: number;
  #draftedCommits = 0;
  /** The same for the wall clock's offset, ms. */
  #offsetMs = 0;
  #draftedOffsetMs = 0;
  /** The oldest segment that the extent on disk names. */
  #recordedFirst = 0;
  /** A segment may have been deleted since the directory was last synced, also by the previous run. */
  #hasDeleted = true;
  #isFailing = false;
  /** Number of the newest segment that has a batch. */
  #lastWritten: number;
  /** Whether the last batch had new entries, and how many segments it has made unnecessary. */
  #written = { hasUpdates: false, compacted: 0 };

  constructor(ports: JournalWriterPorts, start: JournalStart) {
    this.#ports = ports;
    this.#start = start;
    this.#controlDoubles = journalDoubles(ports.control);
    this.#index = new JournalIndex(start.live, start.segments);
    this.#compactor = new JournalCompactor(ports, this.#index);
    this.#barrier = new FlushBarrier(ports.control);
    this.#inherited = start.inherited ?? [];
    const last = start.segments.at(-1);
    this.#number = last?.number ?? 0;
    this.#bytes = last?.bytes ?? -1;
    this.#lastWritten = start.segments.findLast(({ bytes }) => bytes > SEGMENT_BYTES)?.number ?? 0;
    // So that a crash while the first segment is created is not taken for a journal that was emptied.
    if (last === undefined) this.#recordExtent(0);
    this.#storeCommits = start.storeCommits ?? 0;
    this.#sequence = start.sequence;
    this.#ordinal = start.ordinal;
    this.#tails = Int32Array.from(ports.rings, ({ head }) => head);
    Atomics.store(ports.control, JOURNAL_KIB, Math.ceil(this.#index.bytes / 1024));
    this.#publishState(JournalState.RUNNING, 0);
  }

  /** True when submitted or inherited entries are not yet on disk. */
  get hasUpdates(): boolean {
    if (this.#inherited.length > 0) return true;
    const { rings } = this.#ports;
    for (let i = 0; i < rings.length; i++)
      if (((rings[i].tail - rings[i].synced) | 0) > 0) return true;
    return false;
  }

  /**
   * True when {@link pump} is to be called. Entries that no thread has requested a write for wait for a later batch, and
   * so does the deletion of a segment without live entries.
   */
  get isDue(): boolean {
    return this.#drained.isConsistent && this.#isWanted;
  }

  get #isWanted(): boolean {
    return (
      this.#barrier.isRaised ||
      Atomics.load(this.#ports.control, JOURNAL_REQUESTED) === 1 ||
      this.#drained.bytes > MAX_UNWRITTEN_BYTES ||
      this.#inherited.length > 0 ||
      this.#hasUnrecorded ||
      this.#isFailing ||
      this.#compactor.isDue
    );
  }

  /** True when {@link drain} is to be called. */
  get isDrainDue(): boolean {
    return Atomics.load(this.#ports.control, JOURNAL_DRAIN_REQUESTED) === 1;
  }

  /** Empties the workers' rings into the writer's memory. Do not call it between {@link write} and {@link release}. */
  drain(): void {
    const { rings, control, wake } = this.#ports;
    const drained = this.#drained;
    Atomics.store(control, JOURNAL_DRAIN_REQUESTED, 0);
    if (this.#isFailing && drained.isConsistent && drained.bytes > MAX_FAILING_BYTES) return;
    this.#findTails();
    const slowest = drained.slowestWorker;
    const hasAdvanced = slowest === undefined || this.#tails[slowest] !== rings[slowest].head;
    drained.take(rings, this.#tails);
    if (!drained.isConsistent && (this.#barrier.isRaised ? hasAdvanced : this.#isWanted))
      this.#barrier.raise();
    for (let i = 1; i < rings.length; i++)
      if (this.#releaseRing(i) && rings[i].isWaitedFor()) wake(i);
  }

  /** True when the store has a commit that the journal has not recorded. */
  get isBehindStore(): boolean {
    return (this.#ports.progress?.storeCommits ?? 0) !== this.#storeCommits;
  }

  /** True when the journal has yet to record a commit of the store, or a step of the wall clock. */
  get #hasUnrecorded(): boolean {
    return this.isBehindStore || (this.#ports.wallOffsetMs?.() ?? 0) !== this.#offsetMs;
  }

  /** True after a failed write; the caller should retry later. */
  get isFailing(): boolean {
    return this.#isFailing;
  }

  /** Drains and writes as far as either is due. False unless it has written. */
  serve(): boolean {
    if (this.isDrainDue) this.drain();
    return this.isDue && this.pump();
  }

  /** Writes pending entries and wakes the threads that wait. False when there was nothing to do or the write failed. */
  pump(): boolean {
    if (!this.write()) return false;
    if (this.#draft.count > 0) this.#ports.written?.(this.end);
    return this.release();
  }

  /** The end of the data on disk. */
  get end(): JournalPlace {
    return { segment: this.#number, offset: this.#bytes };
  }

  /** The first half of {@link pump}, for callers that cannot block in between. Nothing is acknowledged yet. */
  write(): boolean {
    this.#draft.clear();
    // Before the rings are read, so that a request for later entries is kept.
    Atomics.store(this.#ports.control, JOURNAL_REQUESTED, 0);
    const hasUpdates = this.hasUpdates;
    const hasWork = hasUpdates || this.#compactor.isDue || this.#hasUnrecorded;
    if (!hasWork && !this.#isFailing) return false;
    if (hasUpdates) this.drain();
    if (!this.#drained.isConsistent) {
      // The worker requests a drain when it has completed its flush.
      if (!this.#barrier.isRaised) this.#barrier.raise();
      return false;
    }
    if (this.#barrier.lower()) this.#wakeWaiting();
    if (this.#isFailing && !tryRetryLock(this.#ports.control, RetryLock.WRITER)) return false;
    try {
      this.#openSegment();
      // Each segment must be readable alone, because the earlier ones will be deleted.
      const isFirst = this.#bytes === SEGMENT_BYTES;
      if (isFirst) this.#shapes = "";
      this.#draftedOffsetMs = this.#ports.wallOffsetMs?.() ?? 0;
      if (isFirst || this.#draftedOffsetMs !== this.#offsetMs)
        this.#draft.addText(EntryKind.RUN, this.#ports.mesh(this.#draftedOffsetMs));
      // After a failure this makes the batch non-empty, so that a recovered disk is noticed without new entries.
      if (this.#shapes === "") this.#addShapes();
      // Before the new entries, which may end the ones rewritten here.
      const newBytes = hasUpdates ? this.#newBytes : 0;
      const compacted = this.#compactor.draft(this.#draft, this.#closed, newBytes);
      // After the tails are fixed, so that the count includes every commit on which those entries depend.
      this.#addStoreCommits();
      // Before the entries that may end them.
      for (const entry of this.#inherited) this.#draft.add(entryMemory(entry.buffer), 0);
      if (hasUpdates) this.#collect();
      const ordinal = this.#ordinal;
      if (this.#draft.count > 0) this.#write();
      this.#compactor.written(this.#draft, ordinal);
      this.#written = { hasUpdates, compacted };
      return true;
    } catch (error) {
      this.#fail(error);
      return false;
    }
  }

  /** The second half of {@link pump}; call it after a successful {@link write}. */
  release(): boolean {
    try {
      if (this.#written.hasUpdates) this.#acknowledge();
      this.#deleteOldest(this.#written.compacted);
      if (this.#bytes >= this.#ports.segmentBytes) this.#closeSegment();
      this.#compactor.review(this.#closed);
    } catch (error) {
      this.#fail(error);
      return false;
    }
    if (this.#isFailing) {
      this.#publishState(JournalState.RUNNING, 0);
      releaseRetryLock(this.#ports.control, RetryLock.WRITER);
    }
    this.#isFailing = false;
    return true;
  }

  /** Has the next pumps rewrite the live entries of all segments so far, and delete those. Call it between pumps. */
  compactAll(): void {
    this.#closeSegment();
    this.#compactor.compactAll();
  }

  /** Whether a segment is left that {@link compactAll} has to delete. */
  get isCompactingAll(): boolean {
    return this.#compactor.isCompactingAll;
  }

  /** Writes the remaining entries, then a clean-stop entry. */
  stop(): void {
    while ((this.hasUpdates || this.#hasUnrecorded) && this.pump());
    if (this.hasUpdates) Atomics.store(this.#ports.control, JOURNAL_UNSAVED, 1);
    if (this.#file !== undefined && !this.#isFailing) {
      this.#draft.clear();
      this.#draft.addText(EntryKind.STOPPED, this.#index.live.isEmpty ? NOTHING_LIVE : "");
      try {
        this.#write();
      } catch (error) {
        this.#fail(error);
      }
    }
    this.#recordExtent(Math.max(0, this.#bytes));
    this.#file?.close();
    this.#file = undefined;
    this.#publishState(JournalState.STOPPED, Atomics.load(this.#ports.control, JOURNAL_ERRNO));
  }

  /** The number of segments that take no more entries. */
  get #closed(): number {
    return this.#index.segments.length - (this.#file === undefined ? 0 : 1);
  }

  /** The size of the entries that {@link #collect} adds, bytes. Main's are rounded up to whole cells. */
  get #newBytes(): number {
    const [main] = this.#ports.rings;
    const cells = main === undefined ? 0 : Math.max(0, (this.#tails[0] - main.head) | 0);
    return this.#drained.bytes + cells * CELL_BYTES;
  }

  /** Finds what the threads had submitted at a single moment. */
  #findTails(): void {
    const { rings } = this.#ports;
    const tails = this.#tails;
    for (let i = 0; i < rings.length; i++) tails[i] = rings[i].tail;
    for (let stable = false; !stable;) {
      stable = true;
      for (let i = 0; i < rings.length; i++) {
        const tail = rings[i].tail;
        if (tail === tails[i]) continue;
        tails[i] = tail;
        stable = false;
      }
    }
  }

  /** Adds the store's count of commits to the draft, unless the segment already has it. */
  #addStoreCommits(): void {
    const recorded = this.#bytes === SEGMENT_BYTES ? 0 : this.#storeCommits;
    this.#draftedCommits = this.#ports.progress?.storeCommits ?? 0;
    if (this.#draftedCommits !== recorded)
      this.#draft.addText(EntryKind.STORED, String(this.#draftedCommits));
  }

  /** Adds the drained entries to the draft, and main's up to the tail that was found with them. */
  #collect(): void {
    const [main] = this.#ports.rings;
    this.#addShapes();
    for (let pass = 0; pass < PASSES; pass++) {
      const add = (memory: EntryMemory, word: number): void => {
        const kind = Frame.kind(memory.words, word);
        if (passOf(kind, memory === main) === pass) this.#draft.add(memory, word);
      };
      main?.visit(this.#tails[0], (word) => add(main, word));
      if (pass < PASSES - 1) this.#drained.visit(add);
    }
  }

  /** Adds the table of shapes to the draft, unless the segment already has the current version. */
  #addShapes(): void {
    const shapes = this.#ports.shapes();
    if (shapes === this.#shapes) return;
    this.#shapes = shapes;
    this.#draft.addText(EntryKind.SHAPES, shapes);
  }

  /** Records that the newest segment has at least `bytes`; false when the record could not be written. */
  #recordExtent(bytes: number, first: number = this.#firstNeeded): boolean {
    const extent = { first, last: this.#number, bytes };
    const isRecorded = this.#ports.extent?.write(extent, this.#file !== undefined) ?? true;
    this.#recordedFirst = isRecorded ? first : 0;
    return isRecorded;
  }

  /** The oldest segment that may have live entries. Leaving out those that are about to be deleted saves that a sync. */
  get #firstNeeded(): number {
    const oldest = this.#index.segments[0]?.number ?? this.#number;
    return oldest + this.#compactor.deadSegments(this.#closed);
  }

  /** Writes the draft and syncs it. */
  #write(): void {
    const file = this.#file as JournalFile;
    const batch = this.#draft.seal(this.#sequence, this.#ordinal);
    try {
      file.append(batch);
    } catch (error) {
      this.#truncate(file);
      throw error;
    }
    try {
      this.#sync(file);
    } catch (error) {
      // After a failed sync the cached pages may be lost, whatever a second sync reports, so continue in a new segment.
      // Truncate first, or a start after a crash would find a batch that was reported as failed.
      this.#truncate(file);
      this.#closeSegment();
      throw error;
    }
    this.#lastWritten = this.#number;
    this.#inherited = [];
    const offset = this.#bytes;
    this.#bytes += batch.length;
    (this.#index.segments.at(-1) as IndexedSegment).bytes = this.#bytes;
    const { extent, progress } = this.#ports;
    const first = Math.max(this.#firstNeeded, this.#recordedFirst);
    extent?.advance?.({ first, last: this.#number, bytes: this.#bytes });
    if (progress !== undefined) progress.journalBatch = this.#sequence;
    this.#storeCommits = this.#draftedCommits;
    this.#offsetMs = this.#draftedOffsetMs;
    this.#sequence++;
    this.#draft.visit((memory, word) => this.#index.addEntry(memory, word, offset + word * 4));
    this.#ordinal += this.#draft.count;
    this.#controlDoubles[JOURNAL_WRITTEN_F64] += batch.length;
    // The count wraps. A copy that reported batch `EVERYTHING` would let the next batches pass without a copy.
    const isSkipped = Atomics.load(this.#ports.control, JOURNAL_BATCHES) + 1 === EVERYTHING;
    Atomics.add(this.#ports.control, JOURNAL_BATCHES, isSkipped ? 2 : 1);
    Atomics.store(this.#ports.control, JOURNAL_KIB, Math.ceil(this.#index.bytes / 1024));
  }

  /** Truncates a partial batch, which must not precede the next one. */
  #truncate(file: JournalFile): void {
    try {
      file.truncate(this.#bytes);
    } catch {
      this.#closeSegment();
    }
  }

  /** Closes the open segment at its last synced length, which the next segment's header records. */
  #closeSegment(): void {
    const file = this.#file;
    this.#file = undefined;
    // Its batches are on disk, so a failure to close it loses nothing.
    attempt(() => file?.close());
  }

  /** Tells the threads that their entries are on disk. */
  #acknowledge(): void {
    const { rings, wake, control } = this.#ports;
    // While a takeover could undo these cycles, their agents stay ahead of the disk, so that what they send is marked.
    const cycles = isCopyBehind(control) ? undefined : this.#drained.flushedCycles;
    this.#drained.clear();
    for (const [thread, ring] of rings.entries()) {
      if (this.#tails[thread] === ring.synced) continue;
      this.#releaseRing(thread);
      ring.markSynced(this.#tails[thread], cycles ? (cycles[thread] ?? 0) : ring.syncedCycle);
      if (ring.isWaitedFor()) wake(thread);
    }
  }

  /** False if there was nothing to release. */
  #releaseRing(thread: number): boolean {
    const ring = this.#ports.rings[thread];
    // An empty ring may have been rewound meanwhile.
    if (((this.#tails[thread] - ring.head) | 0) <= 0) return false;
    ring.release(this.#tails[thread]);
    return true;
  }

  #openSegment(): void {
    if (this.#file !== undefined) return;
    const { files } = this.#ports;
    const number = this.#number + 1;
    const name = segmentName(number);
    const file = files.create(name);
    try {
      file.append(
        segmentHeader({
          run: this.#start.run,
          number,
          sequence: this.#sequence,
          previousBytes: this.#bytes,
        }),
      );
      this.#sync(file);
      this.#syncDirectory();
    } catch (error) {
      file.close();
      files.remove(name);
      throw error;
    }
    this.#file = file;
    this.#number = number;
    this.#bytes = SEGMENT_BYTES;
    this.#index.addSegment(emptySegment(number, this.#ordinal, SEGMENT_BYTES));
    this.#recordExtent(SEGMENT_BYTES);
  }

  #deleteOldest(count: number): void {
    if (count === 0) return;
    const { segments } = this.#index;
    const { isCompactingAll } = this;
    const first = segments[0].number + count;
    // A record that still names one of them would stop the next start.
    if (this.#recordedFirst < first && !this.#recordExtent(this.#bytes, first))
      this.#ports.extent?.remove();
    for (let left = count; left > 0; left--) {
      // If this deletion reached the disk before the previous one, entries that this segment ends would be live again.
      if (this.#hasDeleted) this.#syncDirectory();
      this.#ports.files.remove(segmentName(segments[0].number));
      this.#hasDeleted = true;
      segments.shift();
    }
    // Otherwise the sync for the next segment covers it. An erasure must not wait for that.
    if (isCompactingAll) this.#syncDirectory();
    Atomics.store(this.#ports.control, JOURNAL_KIB, Math.ceil(this.#index.bytes / 1024));
  }

  #sync(file: JournalFile): void {
    const { syncs } = this.#ports;
    syncs?.begin();
    try {
      file.sync();
    } finally {
      syncs?.end();
    }
  }

  #syncDirectory(): void {
    this.#ports.files.syncDirectory();
    this.#hasDeleted = false;
  }

  #fail(error: unknown): void {
    this.#isFailing = true;
    this.#compactor.reset();
    // Shapes in the failed batch were not written, and entries encoded with them are unreadable without them.
    this.#shapes = "";
    this.#reclaim();
    this.#publishState(JournalState.FAILING, (error as NodeJS.ErrnoException).errno ?? -5);
    releaseRetryLock(this.#ports.control, RetryLock.WRITER);
    this.#wakeWaiting();
  }

  #wakeWaiting(): void {
    for (const [thread, ring] of this.#ports.rings.entries())
      if (ring.isWaitedFor()) this.#ports.wake(thread);
  }

  /**
   * For a full disk: deletes segments with no live entries, which requires no writing. The next compaction writes their
   * finished messages again.
   */
  #reclaim(): void {
    // Keep the newest batch, which determines the next run number.
    const dead = this.#index.segments.findIndex(
      ({ number, liveBytes }) => liveBytes > 0 || number >= this.#lastWritten,
    );
    // If this fails too, nothing more can be done with the disk now, and the first failure is reported.
    attempt(() => this.#deleteOldest(Math.max(0, dead)));
  }

  #publishState(state: number, errno: number): void {
    Atomics.store(this.#ports.control, JOURNAL_ERRNO, Math.abs(errno));
    Atomics.store(this.#ports.control, JOURNAL_STATE, state);
  }
}

/**
 * The pass in which a thread's entry is written. Entries that end messages follow those that begin them, because a
 * thread may have finished a message from a thread whose ring comes later. Main's entries keep their order, because it
 * may get back a message that it handed to another node. BROUGHT, written when a sector arrives, comes last because it
 * supersedes everything before it.
 */
function passOf(kind: number, isOfMain: boolean): number {
  if (kind === EntryKind.BROUGHT) return 2;
  const isOfMessage = kind === EntryKind.ACCEPT || kind === EntryKind.SENT;
  const isEnd = kind === EntryKind.DONE || kind === EntryKind.DEAD;
  return isEnd || (isOfMain && isOfMessage) ? 1 : 0;
}
