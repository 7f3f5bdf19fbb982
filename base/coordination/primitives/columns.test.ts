import { describe, expect, test } from "vitest";
import { bytesPerRow, columnViews, tableBytes } from "./columns.ts";

const LAYOUT = { mark: "u8", at: "f64", level: "f32" } as const;

describe("columns", () => {
  test("every column starts on a cache line, whatever precedes it", () => {
    const views = columnViews(LAYOUT, new ArrayBuffer(tableBytes(LAYOUT, 3)), 3);
    expect(views.mark.byteOffset).toBe(0);
    expect(views.at.byteOffset).toBe(64);
    expect(views.level.byteOffset).toBe(128);
    expect(tableBytes(LAYOUT, 3)).toBe(192);
    expect(bytesPerRow(LAYOUT)).toBe(13);
  });

  test("two views of one buffer are the same table", () => {
    const buffer = new SharedArrayBuffer(tableBytes(LAYOUT, 100));
    columnViews(LAYOUT, buffer, 100).at[99] = 7;
    expect(columnViews(LAYOUT, buffer, 100).at[99]).toBe(7);
  });

  test("a buffer that is too small is refused with both sizes", () => {
    expect(() => columnViews(LAYOUT, new ArrayBuffer(191), 3)).toThrow(
      "buffer: expected at least 192 bytes for 3 rows, got 191",
    );
  });

  test("each column has its layout's type, and one element for each row", () => {
    expect(columnViews(LAYOUT, new ArrayBuffer(192), 3)).toEqual({
      mark: new Uint8Array(3),
      at: new Float64Array(3),
      level: new Float32Array(3),
    });
  });
});
