import type { ByteString } from "../../stores/ordered-keys.ts";
import type { PatchedRow } from "./patches.ts";

/** Limit on the rows that are remembered as read, bytes. The oldest are forgotten first. */
const MAX_READ_BYTES = 16 * 1024 * 1024;
/** The memory that a remembered row takes beside its key and value, bytes. */
const ROW_OVERHEAD_BYTES = 200;

/** The values that rows had before a run's steps changed them. A row that no step has read is simply overwritten. */
export class RowBases {
  #read: Map<ByteString, PatchedRow> | undefined;
  #written: Map<ByteString, PatchedRow> | undefined;
  #readBytes = 0;

  onRead(row: PatchedRow): void {
    this.#read ??= new Map();
    if (this.#read.has(row.key)) return;
    this.#read.set(row.key, row);
    this.#readBytes += sizeOf(row);
    if (this.#readBytes <= MAX_READ_BYTES) return;
    for (const oldest of this.#read.values()) {
      if (this.#readBytes <= MAX_READ_BYTES / 2) break;
      this.#read.delete(oldest.key);
      this.#readBytes -= sizeOf(oldest);
    }
  }

  /** Keeps a row's base until the run's attempt ends, unless it has one. */
  setBase(row: PatchedRow): void {
    this.#written ??= new Map();
    if (!this.#written.has(row.key)) this.#written.set(row.key, row);
  }

  /** Returns the row, if it has a base. */
  onWrite(key: ByteString): PatchedRow | undefined {
    const read = this.#read?.get(key);
    if (read !== undefined) this.setBase(read);
    return this.#written?.get(key);
  }

  /** Call it when no step is running. */
  forgetReads(): void {
    this.#read = undefined;
    this.#readBytes = 0;
  }
}

function sizeOf({ key, base }: PatchedRow): number {
  return ROW_OVERHEAD_BYTES + key.length + (base?.length ?? 0);
}
