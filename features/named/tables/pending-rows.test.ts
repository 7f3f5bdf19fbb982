import * as fc from "fast-check";
import { expect, test } from "vitest";
import { KEEP_ROWS } from "../stores/row-writes.ts";
import { PendingRows } from "./pending-rows.ts";

test("a write stays until the store has its revision", async () => {
  const commit = fc.record({ keys: fc.subarray(["a", "b", "c"]), lag: fc.option(fc.nat(4)) });
  await fc.assert(
    fc.property(fc.array(commit, { maxLength: 30 }), (commits) => {
      const rows = new PendingRows(KEEP_ROWS, 0);
      let expected = new Map();
      for (const [i, { keys, lag }] of commits.entries()) {
        const revision = i + 1;
        const writes = keys.map((key) => [key, Uint8Array.of(revision)]);
        rows.add(writes, revision);
        expected = new Map([...expected, ...writes]);
        if (lag !== null) {
          rows.trim(revision - lag);
          expected = new Map([...expected].filter(([, [writtenIn]]) => writtenIn > revision - lag));
        }
        expect(rows.writes).toEqual(expected);
      }
    }),
  );
});
