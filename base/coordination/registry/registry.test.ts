import { describe, expect, test } from "vitest";
import { bytesPerRow } from "../primitives/columns.ts";
import { createRegistry, REGISTRY_LAYOUT, registryBytes } from "./registry.ts";

describe("registry", () => {
  test("a row takes no more than 146 bytes", () => {
    expect(bytesPerRow(REGISTRY_LAYOUT)).toBeLessThanOrEqual(146);
    // Each column is padded to a cache line.
    const paddingBytes = 64 * Object.keys(REGISTRY_LAYOUT).length;
    expect(registryBytes(30_000)).toBeLessThanOrEqual(146 * 30_000 + paddingBytes);
  });

  test("every column of the layout is a field, and every field a column", () => {
    const registry = createRegistry(new SharedArrayBuffer(registryBytes(10)), 10);
    const fields = Object.keys(registry).filter(
      (name) => !["rows", "unused", "shifts"].includes(name),
    );
    expect(fields.sort()).toEqual(Object.keys(REGISTRY_LAYOUT).sort());
  });

  test("no two columns share a cache line", () => {
    const buffer = new SharedArrayBuffer(registryBytes(1));
    const { rows, unused: _, shifts: __, ...columns } = createRegistry(buffer, 1);
    const offsets = Object.values(columns).map((column) => column.byteOffset);
    expect(rows).toBe(1);
    expect(new Set(offsets).size).toBe(Object.keys(REGISTRY_LAYOUT).length);
    for (const offset of offsets) expect(offset % 64).toBe(0);
  });

  test("what one thread's view writes, another's reads", () => {
    const buffer = new SharedArrayBuffer(registryBytes(100));
    createRegistry(buffer, 100).score[99] = 512;
    expect(createRegistry(buffer, 100).score[99]).toBe(512);
  });

  test("a buffer for fewer rows is refused", () => {
    const buffer = new SharedArrayBuffer(registryBytes(99));
    expect(() => createRegistry(buffer, 200)).toThrow("buffer: expected at least");
  });
});
