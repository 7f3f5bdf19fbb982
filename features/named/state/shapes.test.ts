import * as fc from "fast-check";
import { expect, test } from "vitest";
import { copyFlat } from "./shapes.ts";

test("copies any keys in their order, before and after its trie is full", async () => {
  const key = fc.oneof(
    fc.constantFrom("a", "7", "__proto__", '"]};throw 1;//', "\u2028"),
    fc.string(),
  );
  const entry = fc.tuple(
    key.filter((each) => each !== "constructor"),
    fc.oneof(fc.double(), fc.string(), fc.constant(null)),
  );
  const property = fc.property(fc.array(entry), (entries) => {
    const state = Object.fromEntries(entries);
    const copy = copyFlat(state);
    expect(copy).not.toBe(state);
    expect(Object.entries(copy)).toEqual(Object.entries(state));
  });
  await fc.assert(property, { numRuns: 1000 });
});

test("leaves other objects to the codec", () => {
  expect([{ a: 1, b: [] }, [1], new Map()].map(copyFlat)).toEqual([
    undefined,
    undefined,
    undefined,
  ]);
});
