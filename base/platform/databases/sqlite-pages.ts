/**
 * Reads the pages of an SQLite file and its write-ahead log without SQLite, which changes both files when it opens
 * them, and silently drops the part of a log that follows damage. The layout is SQLite's documented file format.
 */
import { closeSync, existsSync, fstatSync, openSync, readSync } from "node:fs";

/** SQLite's default, which the mesh never changes. It is not read from the header, which may be damaged. */
export const SQLITE_PAGE_BYTES = 4096;
/** Byte offsets of 32-bit fields in the header, which begins page 1. */
export const HeaderAt = {
  PAGES: 28,
  FREELIST: 32,
  USER_VERSION: 60,
  APPLICATION_ID: 68,
  END: 100,
} as const;

const LogAt = { SALT: 16, CHECKSUM: 24, END: 32 } as const;
const FrameAt = { PAGE: 0, PAGES_AT_COMMIT: 4, SALT: 8, CHECKSUM: 16, DATA: 24 } as const;
const FRAME_BYTES = FrameAt.DATA + SQLITE_PAGE_BYTES;

/** A database as of the last intact commit in its log. What is missing or unreadable reads as zeros. */
export class SqlitePages implements Disposable {
  /** The number of pages that the file and its log have. */
  count: number;
  readonly #file: number | undefined;
  readonly #log: number | undefined;
  /** By page: the offset of its latest committed version in the log. */
  readonly #logged = new Map<number, number>();
  #firstHeaderAt: number | undefined;

  /** Throws if a file exists and cannot be opened. */
  constructor(path: string) {
    [this.#file, this.#log] = [path, `${path}-wal`].map((each) =>
      existsSync(each) ? openSync(each, "r") : undefined,
    );
    this.count = Math.ceil(sizeOf(this.#file) / SQLITE_PAGE_BYTES);
    this.#readLog();
  }

  /** A page by its number, from 1. */
  page(number: number): Buffer {
    const at = this.#logged.get(number);
    return at === undefined
      ? read(this.#file, (number - 1) * SQLITE_PAGE_BYTES, SQLITE_PAGE_BYTES)
      : read(this.#log, at, SQLITE_PAGE_BYTES);
  }

  /** The header in the main file, and the first that the log has committed, if any. */
  earlierHeaders(): { readonly inFile: Buffer; readonly firstInLog: Buffer | undefined } {
    const at = this.#firstHeaderAt;
    return {
      inFile: read(this.#file, 0, HeaderAt.END),
      firstInLog: at === undefined ? undefined : read(this.#log, at, HeaderAt.END),
    };
  }

  /** Whether the main file is shorter than its header says, and the log does not have the missing pages. */
  lacksEnd(): boolean {
    const { inFile } = this.earlierHeaders();
    const last = Math.min(
      inFile.readUInt32BE(HeaderAt.PAGES),
      this.page(1).readUInt32BE(HeaderAt.PAGES),
    );
    for (let page = Math.floor(sizeOf(this.#file) / SQLITE_PAGE_BYTES) + 1; page <= last; page++)
      if (!this.#logged.has(page)) return true;
    return false;
  }

  #readLog(): void {
    const header = read(this.#log, 0, LogAt.END);
    const isLittleEndian = (header[3] & 1) === 0;
    const salt = header.subarray(LogAt.SALT, LogAt.CHECKSUM);
    // Each checksum continues the one before.
    let [low, high] = [0, 0];
    const add = (bytes: Buffer, from: number, to: number): void => {
      const words = new DataView(bytes.buffer, bytes.byteOffset);
      for (let at = from; at < to; at += 8) {
        low = (low + words.getInt32(at, isLittleEndian) + high) | 0;
        high = (high + words.getInt32(at + 4, isLittleEndian) + low) | 0;
      }
    };
    const isSumAt = (bytes: Buffer, at: number): boolean =>
      bytes.readInt32BE(at) === low && bytes.readInt32BE(at + 4) === high;
    add(header, 0, LogAt.CHECKSUM);
    if (!isSumAt(header, LogAt.CHECKSUM)) return;
    const uncommitted: [page: number, at: number][] = [];
    const size = sizeOf(this.#log);
    for (let at: number = LogAt.END; at + FRAME_BYTES <= size; at += FRAME_BYTES) {
      const frame = read(this.#log, at, FRAME_BYTES);
      add(frame, 0, FrameAt.SALT);
      add(frame, FrameAt.DATA, FRAME_BYTES);
      if (
        !isSumAt(frame, FrameAt.CHECKSUM) ||
        !salt.equals(frame.subarray(FrameAt.SALT, FrameAt.CHECKSUM))
      )
        return;
      uncommitted.push([frame.readUInt32BE(FrameAt.PAGE), at + FrameAt.DATA]);
      const pages = frame.readUInt32BE(FrameAt.PAGES_AT_COMMIT);
      if (pages === 0) continue;
      for (const [page, offset] of uncommitted.splice(0)) this.#logged.set(page, offset);
      this.#firstHeaderAt ??= this.#logged.get(1);
      this.count = pages;
    }
  }

  [Symbol.dispose](): void {
    for (const file of [this.#file, this.#log]) if (file !== undefined) closeSync(file);
  }
}

function sizeOf(file: number | undefined): number {
  return file === undefined ? 0 : fstatSync(file).size;
}

function read(file: number | undefined, at: number, length: number): Buffer {
  const bytes = Buffer.alloc(length);
  try {
    if (file !== undefined) readSync(file, bytes, 0, length, at);
  } catch (error) {
    // A bad sector is damage like a zeroed one, and the caller notices it in the same way.
    if ((error as NodeJS.ErrnoException).code !== "EIO") throw error;
  }
  return bytes;
}
