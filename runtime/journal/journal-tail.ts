import {
  EVERYTHING,
  JOURNAL_BATCHES,
  JOURNAL_COPIED,
  JOURNAL_RETAINS,
} from "../../mailbox/layout.ts";
import type { JournalFolder, JournalReader } from "./journal-files.ts";
import { segmentName, segmentNumbers } from "./journal-segments.ts";
import type { JournalWritten } from "./journal-worker.ts";
import type { JournalPlace } from "./journal-writer.ts";

/** Some bytes of a journal, of one segment. */
export interface JournalPart extends JournalPlace {
  readonly bytes: Uint8Array;
  /** The journal begins with it by now: what was copied before is void, and may end anywhere. */
  readonly isBeginning?: boolean;
}

/** In the journal's folder while that has more than its copies. Holds how far the copy had come, if that is known. */
const ALONE = "alone";

/**
 * The journal as it grows, for whoever copies it to another machine: what is on disk, from any place on. While copies
 * are awaited nobody is told that something is on disk before it is copied too.
 */
export class JournalTail {
  /** Of this journal, whatever becomes of its folder; no other has it. */
  readonly name: string;
  /** Called when there is more. */
  grown: () => void = () => {};
  /** All of it, as it is on disk at this moment. */
  readonly files: JournalFolder;
  /** Whether its node had promised what nobody else has, when it ended before this start. */
  readonly wasAlone: boolean;
  /** Up to where the journal was last known to be copied, in this run or before; undefined when it is not known. */
  copiedUpTo: JournalPlace | undefined;
  readonly #control: Int32Array;
  /** Batches that the writer may have released before it was made to wait for the copy. */
  #unawaited = 0;
  #isConfirmed = false;
  #end: JournalWritten;
  #isAwaited = false;
  #isMarked: boolean;

  constructor(name: string, files: JournalFolder, control: Int32Array, end: JournalPlace) {
    this.name = name;
    this.files = files;
    this.#control = control;
    this.#end = { ...end, batches: 0 };
    this.wasAlone = files.list().includes(ALONE);
    this.#isMarked = this.wasAlone;
    const mark = this.wasAlone ? new TextDecoder().decode(files.read(ALONE)) : "";
    this.copiedUpTo = mark === "" ? undefined : (JSON.parse(mark) as JournalPlace);
    Atomics.store(control, JOURNAL_COPIED, EVERYTHING);
  }

  /** The writer has come so far. */
  written(end: JournalWritten): void {
    this.#end = end;
    this.grown();
  }

  /** As far as it is still there, as it was when it had come to `end`. */
  filesUpTo(end: JournalPlace): JournalReader {
    const last = segmentName(end.segment);
    return {
      list: () => this.files.list().filter((name) => name <= last),
      read: (name) => this.files.read(name).subarray(0, name === last ? end.offset : undefined),
    };
  }

  /** How far it is on disk. */
  get end(): JournalPlace {
    return this.#end;
  }

  /** Where it begins by now: what lies before is not needed any more. */
  get begin(): JournalPlace {
    const [oldest = this.#end.segment] = segmentNumbers(this.files.list());
    return { segment: oldest, offset: 0 };
  }

  /** What stands at a place, at most so many bytes; undefined when that is the end, or no longer there. */
  read({ segment, offset }: JournalPlace, most: number): JournalPart | undefined {
    if (segment > this.#end.segment) return undefined;
    const isLast = segment === this.#end.segment;
    const length = isLast ? Math.min(most, this.#end.offset - offset) : most;
    if (length <= 0) return undefined;
    const bytes = this.files.part(segmentName(segment), offset, length);
    if (bytes === undefined) return undefined;
    if (bytes.length > 0) return { segment, offset, bytes };
    // Behind the last byte of one the next one begins.
    return isLast ? undefined : this.read({ segment: segment + 1, offset: 0 }, most);
  }

  /** Everything up to `end` is copied; who waits for that is told. `isAwaited`: from now on all wait for it. */
  copied(isAwaited: boolean): void {
    // Before anything is promised that only this disk has.
    if (isAwaited === this.#isMarked) this.#mark(!isAwaited);
    const { segment, offset, batches } = this.#end;
    Atomics.store(this.#control, JOURNAL_COPIED, isAwaited ? batches : EVERYTHING);
    if (!this.#isAwaited) this.#unawaited = Atomics.load(this.#control, JOURNAL_BATCHES);
    this.#isAwaited = isAwaited;
    this.#isConfirmed = isAwaited && ((batches - this.#unawaited) | 0) >= 0;
    if (isAwaited) this.copiedUpTo = { segment, offset };
    Atomics.notify(this.#control, JOURNAL_COPIED);
  }

  /** Whether compaction is to keep finished messages for longer. */
  retain(isRetained: boolean): void {
    Atomics.store(this.#control, JOURNAL_RETAINS, isRetained ? 1 : 0);
  }

  /** The writer waits behind its next batch, until {@link copied} is called. */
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
      // A disk that does not take this takes no promises either, and its journal says so.
    }
  }

  /** Whether what is on disk is told of only when it is copied. */
  get isAwaited(): boolean {
    return this.#isAwaited;
  }

  /** Whether the copy has every batch that the writer has reported as on disk. */
  get isConfirmed(): boolean {
    return this.#isConfirmed;
  }
}

/** For the writer: whether its last batch is copied, or need not be. */
export function isCopied(control: Int32Array): boolean {
  const copied = Atomics.load(control, JOURNAL_COPIED);
  return copied === EVERYTHING || ((copied - Atomics.load(control, JOURNAL_BATCHES)) | 0) >= 0;
}
