/**
 * Tables in shared memory, as a structure of arrays. A layout lists the columns in order, and every thread creates its
 * own typed arrays over the same buffer. Each column starts on a new cache line, so threads that write different
 * columns never share a line.
 */
import { wholeNumber } from "./check.ts";

/** The typed array of each element type. */
interface ColumnArrays {
  f64: Float64Array;
  f32: Float32Array;
  i32: Int32Array;
  u32: Uint32Array;
  u8: Uint8Array;
}

/** The element type of each column, in the order of their memory. */
export type Layout = Readonly<Record<string, keyof ColumnArrays>>;

/** The typed arrays of a table with this layout. */
export type Columns<Of extends Layout> = { readonly [Name in keyof Of]: ColumnArrays[Of[Name]] };

const LINE_BYTES = 64;
const ARRAYS = {
  f64: Float64Array,
  f32: Float32Array,
  i32: Int32Array,
  u32: Uint32Array,
  u8: Uint8Array,
};

/** Bytes of one row of a layout, padding between columns not counted. */
export function bytesPerRow(layout: Layout): number {
  return Object.values(layout).reduce((bytes, type) => bytes + ARRAYS[type].BYTES_PER_ELEMENT, 0);
}

/** Bytes of a table with `rows` rows. */
export function tableBytes(layout: Layout, rows: number): number {
  wholeNumber("rows", rows, 0, 0x7fff_ffff);
  return Object.values(layout).reduce((bytes, type) => bytes + columnBytes(type, rows), 0);
}

/** A table's typed arrays, by the names in its layout. RangeError when the buffer is too small for `rows`. */
export function columnViews<Of extends Layout>(
  layout: Of,
  buffer: ArrayBufferLike,
  rows: number,
): Columns<Of> {
  const needed = tableBytes(layout, rows);
  if (buffer.byteLength < needed) {
    throw new RangeError(
      `buffer: expected at least ${needed} bytes for ${rows} rows, got ${buffer.byteLength}`,
    );
  }
  let offset = 0;
  const views = Object.entries(layout).map(([name, type]) => {
    const view = new ARRAYS[type](buffer as ArrayBuffer, offset, rows);
    offset += columnBytes(type, rows);
    return [name, view];
  });
  return Object.fromEntries(views);
}

function columnBytes(type: keyof ColumnArrays, rows: number): number {
  return Math.ceil((ARRAYS[type].BYTES_PER_ELEMENT * rows) / LINE_BYTES) * LINE_BYTES;
}

/** A longer copy of a column. */
export function grownTo<T extends Int32Array | Float64Array>(column: T, length: number): T {
  const larger = new (column.constructor as new (length: number) => T)(length);
  larger.set(column);
  return larger;
}
