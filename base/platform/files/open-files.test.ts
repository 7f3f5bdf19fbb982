import { expect, test } from "vitest";
import { connectionLimit } from "./open-files.ts";

test.each([
  [64, 2, 32],
  [256, 2, 144],
  [1024, 4, 870],
  [1024, 64, 512],
  [65_536, 8, 55_705],
  [Number.POSITIVE_INFINITY, 8, Number.POSITIVE_INFINITY],
])("%d open files on %d cores leave room for %d connections", (files, cores, expected) => {
  expect(connectionLimit(files, cores)).toBe(expected);
});
