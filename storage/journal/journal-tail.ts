import type { Scheduler } from "../../base/platform/scheduler.ts";
import {
  CopyState,
  EVERYTHING,
  JOURNAL_BATCHES,
  JOURNAL_COPIED,
  JOURNAL_COPY_STATE,
  JOURNAL_RETAINS,
} from "../../mailbox/layout.ts";
import { type JournalFolder, type JournalReader, readNodeFile } from "./journal-files.ts";
import { segmentName, segmentNumbers } from "./journal-segments.ts";
import type { JournalWritten } from "./journal-worker.ts";
import type { JournalPlace } from "./journal-writer.ts";

/** A byte range of one journal segment. */
export interface JournalPart extends JournalPlace {
  readonly bytes: Uint8Array;
  /** True if the journal now begins here. Anything copied earlier is obsolete and may end anywhere. */
  readonly isBeginning?: boolean;
}

/** A marker file that exists while the journal is ahead of its replicas. It holds the replicated position, if known. */
export const ALONE = "alone";
/** The pause before a marker that could not be written is tried again, ms. */
const RETRY_MS = 250;

/**
 * Exposes the growing journal for replication to other machines: the bytes on disk, from any position. While
 * replication is synchronous, no write is acknowledged until it has been copied too.
 */
export class JournalTail {
  /** The journal's unique name, independent of its directory. */
  readonly name: string;
  /** Called when the journal has grown. */
  grown: () => void = () => {};
  /** The journal's files as they are on disk now. */
  readonly files: JournalFolder;
  /** Whether the node's previous run ended with acknowledged writes that no replica had. */
  readonly wasAlone: boolean;
  /** The last position known to be replicated, in this run or an earlier one; undefined when unknown. */
  copiedUpTo: JournalPlace | undefined;
  /** Set by the replicator. Resolves when the copy no longer has the segments that the journal has deleted. */
  trimCopy: () => Promise<void> = async () => {};
  readonly #control: Int32Array;
  /** Batches that the writer may have released before it was made to wait for the copy. */
  #unawaited = 0;
  #isConfirmed = false;
  #isRequired = false;
  #end: JournalWritten;
  #isAwaited = false;
  #isMarked: boolean;
  readonly #later: Scheduler | undefined;
  #cancelRetry: (() => void) | undefined;

  /** Without `later`, a marker that could not be written is retried only by the next {@link copied}. */
  constructor(
    name: string,
    files: JournalFolder,
    control: Int32Array,
    end: JournalPlace,
    later?: Scheduler,
  ) {
    this.#later = later;
    this.name = name;
    this.files = files;
    this.#control = control;
    this.#end = { ...end, batches: 0 };
    this.wasAlone = files.list().includes(ALONE);
    this.#isMarked = this.wasAlone;
    this.copiedUpTo = readAloneMark(files);
    Atomics.store(control, JOURNAL_COPIED, EVERYTHING);
  }

  /** Records the writer's new position. */
  written(end: JournalWritten): void {
    this.#end = end;
    this.grown();
  }

  /** A view of the remaining files, truncated at `end`. */
  filesUpTo(end: JournalPlace): JournalReader {
    const last = segmentName(end.segment);
    return {
      list: () => this.files.list().filter((name) => name <= last),
      read: (name) => this.files.read(name).subarray(0, name === last ? end.offset : undefined),
    };
  }

  /** The end of the data on disk. */
  get end(): JournalPlace {
    return this.#end;
  }

  /** The journal's current start; everything earlier has been compacted away. */
  get begin(): JournalPlace {
    const [oldest = this.#end.segment] = segmentNumbers(this.files.list());
    return { segment: oldest, offset: 0 };
  }

  /** Reads at most `most` bytes at a position; undefined at the end of the journal or if the segment is gone. */
  read({ segment, offset }: JournalPlace, most: number): JournalPart | undefined {
    if (segment > this.#end.segment) return undefined;
    const isLast = segment === this.#end.segment;
    const length = isLast ? Math.min(most, this.#end.offset - offset) : most;
    if (length <= 0) return undefined;
    const bytes = this.files.part(segmentName(segment), offset, length);
    if (bytes === undefined) return undefined;
    if (bytes.length > 0) return { segment, offset, bytes };
    // At the end of a segment, continue with the next one.
    return isLast ? undefined : this.read({ segment: segment + 1, offset: 0 }, most);
  }

  /** Marks everything up to `end` as copied and wakes the writer. With `isAwaited`, later batches wait for a copy. */
  copied(isAwaited: boolean): void {
    this.#cancelRetry?.();
    this.#cancelRetry = undefined;
    if (isAwaited === this.#isMarked) this.#mark(!isAwaited);
    // Without the marker, the next start would discard what only this disk has. So nothing more is acknowledged.
    if (!isAwaited && !this.#isMarked) {
      this.holdBack();
      this.#cancelRetry = this.#later?.(RETRY_MS, () => this.copied(false));
      return;
    }
    const { segment, offset, batches } = this.#end;
    // First, because the writer may report a batch as soon as it need not wait.
    if (!isAwaited) this.#setConfirmed(false);
    Atomics.store(this.#control, JOURNAL_COPIED, isAwaited ? batches : EVERYTHING);
    if (!this.#isAwaited) this.#unawaited = Atomics.load(this.#control, JOURNAL_BATCHES);
    this.#isAwaited = isAwaited;
    // The comparison never takes a confirmation back, because the count of batches wraps.
    if (isAwaited && ((batches - this.#unawaited) | 0) >= 0) this.#setConfirmed(true);
    if (isAwaited) this.copiedUpTo = { segment, offset };
    Atomics.notify(this.#control, JOURNAL_COPIED);
  }

  /** Tells the threads whether a change counts only once the copy has it. */
  requireCopy(isRequired: boolean): void {
    this.#isRequired = isRequired;
    this.#setConfirmed(this.#isConfirmed);
  }

  #setConfirmed(isConfirmed: boolean): void {
    this.#isConfirmed = isConfirmed;
    const state = isConfirmed ? CopyState.WHOLE : CopyState.BEHIND;
    Atomics.store(this.#control, JOURNAL_COPY_STATE, this.#isRequired ? state : CopyState.OPTIONAL);
  }

  /** Whether compaction is to keep finished messages for longer. */
  retain(isRetained: boolean): void {
    Atomics.store(this.#control, JOURNAL_RETAINS, isRetained ? 1 : 0);
  }

  /** Makes the writer wait after its next batch until {@link copied} is called. */
  holdBack(): void {
    Atomics.compareExchange(this.#control, JOURNAL_COPIED, EVERYTHING, this.#end.batches);
  }

  #mark(isAlone: boolean): void {
    const mark = this.copiedUpTo === undefined ? "" : JSON.stringify(this.copiedUpTo);
    try {
      if (isAlone) this.files.replace(ALONE, new TextEncoder().encode(mark));
      else this.files.remove(ALONE);
      this.#isMarked = isAlone;
    } catch {
      // `#isMarked` still says what is on disk, and the next call of `copied` tries again.
    }
  }

  /** Whether writes are acknowledged only after they are copied. */
  get isAwaited(): boolean {
    return this.#isAwaited;
  }

  /** Whether the copy has every batch that the writer has reported as on disk. */
  get isConfirmed(): boolean {
    return this.#isConfirmed;
  }
}

/** The replicated position in the marker file, if it has one. Throws MESH_JOURNAL_CORRUPT. */
export function readAloneMark(files: JournalReader): JournalPlace | undefined {
  return readNodeFile(files, ALONE, (bytes) =>
    bytes.length === 0 ? undefined : JSON.parse(new TextDecoder().decode(bytes)),
  );
}

/** For the writer: whether its last batch has been copied, or needs no copy. */
export function isCopied(control: Int32Array): boolean {
  const copied = Atomics.load(control, JOURNAL_COPIED);
  return copied === EVERYTHING || ((copied - Atomics.load(control, JOURNAL_BATCHES)) | 0) >= 0;
}
