import type { ByteString } from "../stores/ordered-keys.ts";
import {
  appendWrites,
  CLEAR_ROWS,
  KEEP_ROWS,
  type RowWrite,
  readWrites,
  replacesRows,
} from "../stores/row-writes.ts";

/** The latest write of each key. Undefined deletes the row. */
export type RowWrites = Map<ByteString, Uint8Array | undefined>;

const NO_WRITES: ReadonlyMap<ByteString, Uint8Array | undefined> = new Map();

/**
 * The committed writes to an agent's tables that the store may lack. Its record carries them, so they commit with the
 * state and go wherever the record goes.
 */
export class PendingRows {
  /**
   * True if the record still carries writes that the store has saved since, so the next record must be encoded from
   * scratch.
   */
  isTrimmed = false;
  /** The agent was destroyed, and the store may still have too many of its rows to delete in one transaction. */
  hasStaleRows = false;
  /**
   * The value of {@link isTrimmed} once the latest result of {@link encodeWith} commits. A save may finish before that
   * commit.
   */
  #isNextTrimmed = false;
  /** Undefined while there are none. Every agent that a client has called has this object, and empty maps are large. */
  #writes: RowWrites | undefined;
  /** The revisions of the earliest and the latest commit in `#writes`. */
  #firstRevision = 0;
  #lastRevision = 0;
  /** By key, the revision that wrote it, if that is later than `#firstRevision`. */
  #revisions: Map<ByteString, number> | undefined;
  /** The revision that deleted all earlier rows; undefined once the store has saved that revision. */
  #replacedIn: number | undefined;

  /** `encoded` are the writes in the record of this revision. */
  constructor(encoded: Uint8Array, revision: number) {
    this.#replacedIn = replacesRows(encoded) ? revision : undefined;
    // A copy, because a commit may overwrite the record.
    if (encoded.length > KEEP_ROWS.length) this.add(readWrites(new Uint8Array(encoded)), revision);
  }

  /** The pending writes. Read this again after an `await`. */
  get writes(): ReadonlyMap<ByteString, Uint8Array | undefined> {
    return this.#writes ?? NO_WRITES;
  }

  /** Whether these are all of the agent's rows, so that the store need not be read. */
  get isComplete(): boolean {
    return this.#replacedIn !== undefined;
  }

  /**
   * Encodes the writes for the next record: the pending ones plus `next`. `encoded` is the encoded writes in the
   * current record.
   */
  encodeWith(encoded: Uint8Array | undefined, next: RowWrites | undefined): Uint8Array {
    this.#isNextTrimmed = false;
    const all: RowWrite[] = [...(next ?? [])];
    if (encoded !== undefined && !this.isTrimmed && !all.some(([key]) => this.writes.has(key)))
      return appendWrites(encoded, all);
    for (const write of this.writes) if (next?.has(write[0]) !== true) all.push(write);
    return appendWrites(this.isComplete ? CLEAR_ROWS : KEEP_ROWS, all);
  }

  /** Adds the writes of a commit to the pending writes. */
  add(writes: Iterable<RowWrite>, revision: number): void {
    this.isTrimmed = this.#isNextTrimmed;
    for (const [key, value] of writes) {
      if (this.#writes === undefined) {
        this.#writes = new Map();
        this.#firstRevision = revision;
      }
      this.#writes.set(key, value);
      this.#lastRevision = revision;
      if (revision === this.#firstRevision) continue;
      this.#revisions ??= new Map();
      this.#revisions.set(key, revision);
    }
  }

  /** Forgets the writes up to a revision that the store has. */
  trim(revision: number): void {
    if (this.#replacedIn !== undefined && this.#replacedIn <= revision)
      this.#replacedIn = undefined;
    this.isTrimmed = true;
    this.#isNextTrimmed = true;
    if (revision >= this.#lastRevision) {
      this.#writes = undefined;
      this.#revisions = undefined;
    }
    if (this.#writes === undefined) return;
    for (const key of this.#writes.keys()) {
      if ((this.#revisions?.get(key) ?? this.#firstRevision) > revision) continue;
      this.#writes.delete(key);
      this.#revisions?.delete(key);
    }
  }
}
