/** The file in which a node notes the latest commit that its database has confirmed. See `database-mark.ts`. */
import { closeSync, fdatasync, openSync, writeSync } from "node:fs";
import { join } from "node:path";
import { parseJson } from "../../../../base/coordination/primitives/values.ts";
import { readIfPresent, replaceFile } from "../../../../base/platform/files/atomic-write.ts";
import { JOURNAL_DIRECTORY } from "../../../../storage/journal/journal-files.ts";

/** The file is in the journal's directory, so that it is set aside with the journal. */
export const MARK_FILE = "database-mark";
/** The file is JSON, padded to one disk sector, so that a write in place cannot be torn. */
const FILE_BYTES = 512;
/** Delay between a write and its sync, ms. No call waits for that sync. */
const SYNC_MS = 100;

/** An entry of the journal's copy. Its time tells it from an entry that got the same number after a restore. */
export interface MarkedEntry {
  readonly log: string;
  readonly number: number;
  readonly writtenMs: number;
}

/** The latest commit that the database has confirmed to this data directory. */
export interface Mark {
  /** Names this directory's counter in the database. */
  readonly id: string;
  /** The value that the counter has at least. */
  readonly count: number;
  /** The value that the counter has at most, unless the disk is outdated. Only in the file, which may lack it. */
  readonly sentCount?: number | undefined;
  /** The last entry that was appended since the counter was raised. */
  readonly entry?: MarkedEntry | undefined;
}

/** `"void"`: the journal is valid on no database, because the node has found its database behind. */
export type StoredMark = Mark | "void";

/** Where a data directory has its mark. */
export function markPathOf(dataDir: string): string {
  return join(dataDir, JOURNAL_DIRECTORY, MARK_FILE);
}

/** Undefined if the directory has no mark. A damaged one is void, because it cannot show that the journal is valid. */
export function readMark(dataDir: string): StoredMark | undefined {
  const text = readIfPresent(markPathOf(dataDir));
  if (text === undefined) return undefined;
  const { id, count, sentCount = count, entry } = Object(parseJson(text));
  const hasValidEntry =
    entry === undefined ||
    (typeof entry?.log === "string" && [entry.number, entry.writtenMs].every(Number.isSafeInteger));
  const isValid =
    typeof id === "string" && [count, sentCount].every(Number.isSafeInteger) && hasValidEntry;
  return isValid ? { id, count, sentCount, entry } : "void";
}

/** The mark's file, open for writing. */
export class MarkFile {
  readonly #file: number;
  readonly #onError: (error: unknown) => void;
  /** Set from a write until its sync begins. */
  #timer: NodeJS.Timeout | undefined;
  #synced: Promise<void> = Promise.resolve();
  #isClosed = false;

  /** Creates the file, or throws. Later failures go to `onError`, and leave an earlier mark on the disk. */
  constructor(dataDir: string, mark: Mark, onError: (error: unknown) => void) {
    replaceFile(markPathOf(dataDir), bytesOf(mark));
    this.#file = openSync(markPathOf(dataDir), "r+");
    this.#onError = onError;
  }

  /** The mark survives the process once this returns, and a power cut about {@link SYNC_MS} later. */
  write(mark: StoredMark): void {
    if (this.#isClosed) return;
    try {
      writeSync(this.#file, bytesOf(mark), 0, FILE_BYTES, 0);
    } catch (error) {
      this.#onError(error);
    }
    this.#timer ??= setTimeout(() => this.#sync(), SYNC_MS).unref();
  }

  #sync(): void {
    this.#synced = this.#synced.then(async () => {
      this.#timer = undefined;
      const error = await new Promise((resolve) => fdatasync(this.#file, resolve));
      if (error) this.#onError(error);
    });
  }

  /** Syncs and closes the file. */
  async close(): Promise<void> {
    if (this.#isClosed) return;
    this.#isClosed = true;
    clearTimeout(this.#timer);
    this.#sync();
    await this.#synced;
    closeSync(this.#file);
  }
}

function bytesOf(mark: StoredMark): Buffer {
  return Buffer.from(`${JSON.stringify(mark).padEnd(FILE_BYTES - 1)}\n`);
}
