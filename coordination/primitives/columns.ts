/**
 * Tables in shared memory, as a structure of arrays. A layout lists the columns in order, and every thread creates its
 * own typed arrays over the same buffer. Each column starts on a new cache line, so threads that write different
 * columns never share a line.
 */
import { wholeNumber } from "./check.ts";

/** A column's element type. */
export type ColumnType = "f64" | "f32" | "i32" | "u32" | "u8";

/** Name and type of one column. */
export type Column<Name extends string = string> = readonly [name: Name, type: ColumnType];

const LINE_BYTES = 64;
const ARRAYS = {
  f64: Float64Array,
  f32: Float32Array,
  i32: Int32Array,
  u32: Uint32Array,
  u8: Uint8Array,
};

/** Bytes of one row of a layout, padding between columns not counted. */
export function bytesPerRow(layout: readonly Column[]): number {
  return layout.reduce((bytes, [, type]) => bytes + ARRAYS[type].BYTES_PER_ELEMENT, 0);
}

/** Bytes of a table with `rows` rows. */
export function tableBytes(layout: readonly Column[], rows: number): number {
  wholeNumber("rows", rows, 0, 0x7fff_ffff);
  return layout.reduce((bytes, [, type]) => bytes + columnBytes(type, rows), 0);
}

/** A table's typed arrays, by the names in its layout. RangeError when the buffer is too small for `rows`. */
export function columnViews<Views>(
  layout: readonly Column<keyof Views & string>[],
  buffer: ArrayBufferLike,
  rows: number,
): Views {
  const needed = tableBytes(layout, rows);
  if (buffer.byteLength < needed) {
    throw new RangeError(
      `buffer: expected at least ${needed} bytes for ${rows} rows, got ${buffer.byteLength}`,
    );
  }
  let offset = 0;
  const views = layout.map(([name, type]) => {
    const view = new ARRAYS[type](buffer as ArrayBuffer, offset, rows);
    offset += columnBytes(type, rows);
    return [name, view];
  });
  return Object.fromEntries(views);
}

function columnBytes(type: ColumnType, rows: number): number {
  return Math.ceil((ARRAYS[type].BYTES_PER_ELEMENT * rows) / LINE_BYTES) * LINE_BYTES;
}

/** A longer copy of a column. */
export function grownTo<T extends Int32Array | Float64Array>(column: T, length: number): T {
  const larger = new (column.constructor as new (length: number) => T)(length);
  larger.set(column);
  return larger;
}
