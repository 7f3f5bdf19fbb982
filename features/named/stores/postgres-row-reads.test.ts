import { expect, test } from "vitest";
import { RowReads } from "./postgres-row-reads.ts";
import { readWrites } from "./row-writes.ts";

const RANGE = { from: "a", to: "z", reverse: false, limit: 1 };

test("waiting reads share statements, but not across a write, and each gets its own rows", async () => {
  const sizes = [];
  const reads = new RowReads(async (takeValues) => {
    await Promise.resolve();
    const [names] = takeValues();
    sizes.push(names.length);
    return names.map((name, i) => ({ place: i + 1, key: name, value: name }));
  });
  const names = Array.from({ length: 40 }, (_, i) => `order:${i}`);
  const pages = names.map((name, i) => {
    if (i === 3) reads.endBatch();
    return reads.read(name, RANGE);
  });
  const keys = (await Promise.all(pages)).flatMap((page) =>
    [...readWrites(page)].map(([key]) => key),
  );
  expect([sizes, keys]).toEqual([[3, 32, 5], names]);
});

test("a read does not join a batch that has found no connection", async () => {
  let attempts = 0;
  const reads = new RowReads(() => Promise.reject(new Error(`attempt ${++attempts}`)));
  await expect(reads.read("order:1", RANGE)).rejects.toThrow("attempt 1");
  await expect(reads.read("order:1", RANGE)).rejects.toThrow("attempt 2");
});
