import { expect, test } from "vitest";
import { SeenRecords } from "./seen-records.ts";

const version = (key, revision, writtenMs) => ({ key, revision, writtenMs });

function seenAt100() {
  const seen = new SeenRecords();
  seen.note("node.a", 20, 100);
  seen.note("sector.1", 10, 50);
  return seen;
}

test("records that are as new or newer do not count as lost, even if this node writes during the read", () => {
  const seen = seenAt100();
  const before = seen.snapshot();
  seen.note("node.a", 21);
  expect(seen.compare(before, [version("node.a", 20, 100), version("sector.1", 15, 90)])).toBe(
    false,
  );
});

test("a missing record counts as lost", () => {
  const seen = seenAt100();
  expect(seen.compare(seen.snapshot(), [version("node.a", 20, 100)])).toBe(true);
});

test("an older record is stale, one that was written after the loss is not", () => {
  const seen = seenAt100();
  const [older, rewritten] = [version("sector.1", 4, 20), version("node.a", 6, 200)];
  expect(seen.compare(seen.snapshot(), [older, rewritten])).toBe(true);
  expect([seen.isStale(older), seen.isStale(rewritten)]).toEqual([true, false]);
});
