/**
 * Records the journal's extent in a separate file. A journal that has lost its end looks exactly like one with a torn
 * write, so only a separate record can tell the two apart.
 */

import {
  closeSync,
  constants,
  existsSync,
  fdatasyncSync,
  openSync,
  rmSync,
  writeSync,
} from "node:fs";
import { dirname, join } from "node:path";
import { MeshError } from "../../base/api/actor/errors.ts";
import { errorText, parseJson } from "../../base/coordination/primitives/values.ts";
import { readIfPresent, syncDirectory, syncFile } from "../../base/platform/files/atomic-write.ts";
import { JOURNAL_DIRECTORY } from "./journal-files.ts";
import { type ReadJournal, segmentName } from "./journal-segments.ts";

/** In the data directory and not in the journal's, so that the loss of that whole directory is noticed too. */
const EXTENT_FILE = "extent.json";
/** The file has a fixed length and is overwritten in place, which needs no free space and changes one sector. */
const FILE_BYTES = 128;

/** What is known to be on disk. The journal may have grown since; it has never shrunk. */
export interface JournalExtent {
  /** Numbers of the oldest and newest segment; 0 when there is none yet. */
  readonly first: number;
  readonly last: number;
  /** Bytes of the newest segment. */
  readonly bytes: number;
}

/** An extent, with the id of its journal. */
export type RecordedExtent = JournalExtent & { readonly id: number };

/**
 * The record of one data directory.
 *
 * It is written after each batch, but synced only for a new segment and at a stop. So it is exact after a kill. After a
 * power cut it may be older, and the loss of later batches cannot be told from a torn write.
 */
export class ExtentFile {
  readonly #path: string;
  readonly #directory: string;
  /** Open from the first {@link advance} until {@link close}. */
  #file: number | undefined;

  constructor(dataDir: string) {
    this.#path = join(dataDir, EXTENT_FILE);
    this.#directory = join(dataDir, JOURNAL_DIRECTORY);
  }

  /**
   * Records the extent of the journal with this id, and waits for the disk. False when that fails. `isSynced`: the caller
   * has synced the newest segment.
   */
  write(id: number, extent: JournalExtent, isSynced = false): boolean {
    try {
      // After a crash the system may still hold the end of the newest segment in memory only.
      if (extent.last > 0 && !isSynced) syncFile(join(this.#directory, segmentName(extent.last)));
      const file = openSync(this.#path, constants.O_WRONLY | constants.O_CREAT, 0o600);
      try {
        if (writeSync(file, textOf(id, extent), 0) < FILE_BYTES) return false;
        fdatasyncSync(file);
      } finally {
        closeSync(file);
      }
      return true;
    } catch {
      return false;
    }
  }

  /** Records a longer extent that is on disk, without waiting for the disk. */
  advance(id: number, extent: JournalExtent): void {
    try {
      this.#file ??= openSync(this.#path, constants.O_WRONLY);
      writeSync(this.#file, textOf(id, extent), 0);
    } catch {
      // The earlier record stays, and is still true.
    }
  }

  close(): void {
    if (this.#file !== undefined) closeSync(this.#file);
    this.#file = undefined;
  }

  /** False if the owner has deleted the record, to accept the journal as it is. */
  exists(): boolean {
    return existsSync(this.#path);
  }

  /** The error for a loss that deleting the record accepts. */
  lossError(loss: string): JournalLossError {
    return new JournalLossError(this.#directory, loss, this.#path);
  }

  /** Deletes the record, so that the next start takes the journal as it finds it. */
  remove(): void {
    this.close();
    rmSync(this.#path, { force: true });
    syncDirectory(dirname(this.#path));
  }

  /**
   * Throws MESH_JOURNAL_CORRUPT when the journal lacks something that was on disk. `id` is the one in its
   * entries, undefined when it has none.
   */
  check(
    read: ReadJournal,
    id: number | undefined,
    recorded: RecordedExtent | undefined = this.read(),
  ): void {
    const directory = this.#directory;
    if (recorded === undefined) {
      // Without a record, only a journal with no readable header is known to be damaged.
      if (read.segments.length === 0 && read.headerless !== undefined)
        throw new JournalLossError(
          directory,
          `${read.headerless} is empty or has no header`,
          undefined,
        );
      return;
    }
    // Another journal was put in its place, such as one that had been set aside.
    if (id !== undefined && id !== recorded.id) return;
    const loss = lossOf(read, recorded);
    if (loss !== undefined)
      throw new JournalLossError(
        directory,
        loss,
        read.segments.length > 0 ? this.#path : undefined,
      );
  }

  /** Undefined when there is no record, or a full disk left it incomplete. Throws if it cannot be read. */
  read(): RecordedExtent | undefined {
    let text: string;
    try {
      text = readIfPresent(this.#path) ?? "";
    } catch (cause) {
      throw new MeshError(
        "MESH_JOURNAL_CORRUPT",
        `journal: ${this.#path} cannot be read (${errorText(cause)}); nothing was changed. ` +
          "Make it readable, or delete it to start without checking the journal for lost data",
        { cause },
      );
    }
    const { id, first, last, bytes } = Object(parseJson(text));
    const isWhole = [id, first, last, bytes].every(Number.isSafeInteger);
    return isWhole ? { id, first, last, bytes } : undefined;
  }
}

function lossOf(
  { segments, headerless }: ReadJournal,
  { first, last, bytes }: JournalExtent,
): string | undefined {
  if (last === 0) return undefined;
  const name = segmentName(last);
  const newest = segments.at(-1);
  if (newest === undefined || newest.number < last)
    return headerless === name ? `${name} is empty or has no header` : `${name} is missing`;
  // A version that keeps no record has run since. The newer segment's header says how long this one must be.
  if (newest.number > last) return undefined;
  if (newest.bytes < bytes)
    return `${name} had ${bytes} bytes at the last clean stop or commit, and only ${newest.bytes} can be read`;
  return segments[0].number > first ? `${segmentName(first)} is missing` : undefined;
}

function textOf(id: number, { first, last, bytes }: JournalExtent): string {
  return `${`{"id":${id},"first":${first},"last":${last},"bytes":${bytes}}`.padEnd(FILE_BYTES - 1)}\n`;
}

/** The journal lacks something that was on disk. */
export class JournalLossError extends MeshError {
  /** What is missing. */
  readonly fault: string;

  /** `record` is the file to delete in order to start with what is left; undefined when nothing is. */
  constructor(directory: string, loss: string, record: string | undefined) {
    const ways = [
      "copy what is intact into a new directory (mesh-30k salvage --to DIR)",
      "copy the journal's files back from a complete copy",
      "restore a backup into a new directory (mesh-30k restore BACKUP --data DIR)",
      ...(record === undefined ? [] : [`delete ${record} to start with what is left`]),
      "or set the journal aside and start empty (start --fresh, or fresh: true)",
    ];
    super(
      "MESH_JOURNAL_CORRUPT",
      `journal: ${directory} has lost data: ${loss}; nothing was changed. To recover, ${ways.join("; ")}`,
    );
    this.fault = loss;
  }
}
