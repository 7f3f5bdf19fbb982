/**
 * Writes to the tables of one agent, as a record, a store and a dump carry them. No key occurs twice. Little-endian:
 *
 *   ├ replaces ┼ key bytes ┼ value bytes ┼ key ┼ value ┼ key bytes ┼ …
 *     u8         u16         i32; −1 deletes
 *
 * With `replaces`, all earlier rows are deleted first. Applying the same writes again changes nothing.
 */
import type { ByteString } from "./ordered-keys.ts";

/** A row. Its key begins with the name of its table. */
export type Row = readonly [key: ByteString, value: Uint8Array];
/** A row, or without a value its deletion. */
export type RowWrite = readonly [key: ByteString, value: Uint8Array | undefined];

const HEADER_BYTES = 6;

/** The encoding of an empty list of writes. */
export const KEEP_ROWS: Uint8Array = Uint8Array.of(0);
/** The deletion of all rows. */
export const CLEAR_ROWS: Uint8Array = Uint8Array.of(1);

/** The encoded size of one write, bytes. */
export function sizeOfWrite(key: ByteString, value: Uint8Array | undefined): number {
  return HEADER_BYTES + key.length + (value?.length ?? 0);
}

/**
 * Returns a copy of `encoded` with `writes` appended. Their keys must not be in `encoded`. The result may be part of
 * Node's Buffer pool.
 */
export function appendWrites(encoded: Uint8Array, writes: readonly RowWrite[]): Buffer {
  let at = encoded.length;
  const bytes = Buffer.allocUnsafe(writes.reduce((sum, each) => sum + sizeOfWrite(...each), at));
  bytes.set(encoded);
  for (const [key, value] of writes) {
    bytes.writeUInt16LE(key.length, at);
    bytes.writeInt32LE(value?.length ?? -1, at + 2);
    bytes.write(key, at + HEADER_BYTES, "latin1");
    if (value !== undefined) bytes.set(value, at + HEADER_BYTES + key.length);
    at += sizeOfWrite(key, value);
  }
  return bytes;
}

/** Whether the writes begin by deleting all rows. */
export function replacesRows(encoded: Uint8Array | undefined): boolean {
  return encoded?.[0] === CLEAR_ROWS[0];
}

/** The writes, whose values are views of `encoded`. */
export function* readWrites(encoded: Uint8Array = KEEP_ROWS): Iterable<RowWrite> {
  const bytes = Buffer.from(encoded.buffer, encoded.byteOffset, encoded.length);
  for (let at = KEEP_ROWS.length; at < bytes.length;) {
    const valueAt = at + HEADER_BYTES + bytes.readUInt16LE(at);
    const length = bytes.readInt32LE(at + 2);
    const key = bytes.toString("latin1", at + HEADER_BYTES, valueAt);
    at = valueAt + Math.max(0, length);
    yield [key, length < 0 ? undefined : bytes.subarray(valueAt, at)];
  }
}

/** A store's page of rows ends with the row that reaches this many bytes of values. */
export const PAGE_BYTES: number = 4 * 1024 * 1024;

/** How many of the first rows fit in one page, given the sizes of their values in bytes. */
export function pageLength(sizes: readonly number[]): number {
  let count = 0;
  for (let bytes = 0; count < sizes.length && bytes < PAGE_BYTES; count++) bytes += sizes[count];
  return count;
}
