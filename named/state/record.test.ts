import fc from "fast-check";
import { expect, test } from "vitest";
import { appendWrites, CLEAR_ROWS, KEEP_ROWS } from "../stores/row-writes.ts";
import { createRecord, withoutRowWrites } from "./record.ts";

test("a record without its row writes equals one that was made without them", () => {
  const head = { name: "café:1", version: 2, revision: 7, dueMs: 99 };
  const writes = fc
    .tuple(fc.constantFrom(KEEP_ROWS, CLEAR_ROWS), fc.array(fc.tuple(fc.string(), fc.uint8Array())))
    .map(([first, rest]) => appendWrites(first, rest));
  const rows = fc.option(writes, { nil: undefined });
  fc.assert(
    fc.property(fc.uint8Array(), fc.uint8Array(), rows, (schedule, state, written) => {
      expect(withoutRowWrites(createRecord(head, schedule, state, written))).toEqual(
        createRecord(head, schedule, state, written && KEEP_ROWS),
      );
    }),
  );
});
