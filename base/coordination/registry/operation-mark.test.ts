import { expect, test } from "vitest";
import { MARK_PLANNED, MARK_READY, markByte, markIn } from "./operation-mark.ts";

/** An operation number consists of an epoch and a counter. */
const FIRST = 3 * 2 ** 40;

test("a mark is found by its own operation, and by no other", () => {
  for (let mark = 1; mark <= MARK_PLANNED; mark++) {
    for (let nth = 0; nth < 100; nth++) {
      const byte = markByte(FIRST + nth, mark as 1);
      expect(byte).toBeLessThan(256);
      expect(markIn(byte, FIRST + nth)).toBe(mark);
      for (let other = nth + 1; other < nth + 32; other++)
        expect(markIn(byte, FIRST + other)).toBe(0);
    }
  }
});

test("unwritten memory contains no mark", () => {
  for (let nth = 0; nth < 64; nth++) expect(markIn(0, FIRST + nth)).toBe(0);
  expect(markByte(FIRST, MARK_READY)).not.toBe(markByte(FIRST, MARK_PLANNED));
});
