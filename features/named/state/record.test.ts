import * as fc from "fast-check";
import { expect, test } from "vitest";
import { appendWrites, CLEAR_ROWS, KEEP_ROWS } from "../stores/row-writes.ts";
import {
  bodyWithoutRows,
  createRecord,
  resultsIn,
  rowsIn,
  scheduleIn,
  stateAt,
  withBody,
  withoutBody,
  withoutRowWrites,
} from "./record.ts";

test("a record without its row writes equals one that was made without them", async () => {
  const head = { name: "café:1", version: 2, revision: 7, dueMs: 99 };
  const writes = fc
    .tuple(fc.constantFrom(KEEP_ROWS, CLEAR_ROWS), fc.array(fc.tuple(fc.string(), fc.uint8Array())))
    .map(([first, rest]) => appendWrites(first, rest));
  const rows = fc.option(writes, { nil: undefined });
  await fc.assert(
    fc.property(fc.uint8Array(), fc.uint8Array(), rows, (schedule, state, written) => {
      expect(withoutRowWrites(createRecord(head, schedule, state, written))).toEqual(
        createRecord(head, schedule, state, written && KEEP_ROWS),
      );
    }),
  );
});

test("each part of a record is read back, also from a body without its rows", async () => {
  const head = { name: "café:1", version: 2, revision: 7, dueMs: 99 };
  const rows = appendWrites(KEEP_ROWS, [["key", new Uint8Array(1000)]]);
  const results = fc.option(fc.uint8Array(), { nil: undefined });
  const partsOf = (record) =>
    [scheduleIn(record), resultsIn(record), record.subarray(stateAt(record))].map(
      (part) => part && new Uint8Array(part),
    );
  await fc.assert(
    fc.property(fc.uint8Array(), results, fc.uint8Array(), (schedule, kept, state) => {
      const record = createRecord(head, schedule, state, rows, kept);
      const trimmed = withBody(withoutBody(record), bodyWithoutRows(record));
      for (const each of [
        record,
        trimmed,
        withoutRowWrites(record),
        createRecord(head, schedule, state, undefined, kept),
      ])
        expect(partsOf(each)).toEqual([schedule, kept, state]);
      expect([...rowsIn(record)]).toEqual([...rows]);
    }),
  );
});
