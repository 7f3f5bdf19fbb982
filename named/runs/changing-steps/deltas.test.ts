import fc from "fast-check";
import { expect, test } from "vitest";
import { deltaOf, merge } from "./deltas.ts";

// Few keys and values, so that two states have much in common.
const key = fc.constantFrom("a", "b", "c");
const leaf = fc.constantFrom(0, 1, 2, 0.1, 3n, "", "a", "ab", true, null, undefined);
const { value } = fc.letrec((tie) => ({
  value: fc.oneof(
    { maxDepth: 3 },
    leaf,
    fc.array(tie("value"), { maxLength: 4 }),
    fc.array(leaf, { maxLength: 3 }).map((items) => new Set(items)),
    fc.array(fc.tuple(key, tie("value")), { maxLength: 3 }).map((all) => new Map(all)),
    fc.array(fc.tuple(key, tie("value")), { maxLength: 3 }).map(Object.fromEntries),
  ),
}));

test("without another change, a delta leads from either side to the other", () => {
  const check = (before, after) => {
    const delta = deltaOf(before, after);
    const from = (side, isUndo) => merge(structuredClone(side), structuredClone(delta), { isUndo });
    expect([from(before, false), from(after, true)]).toStrictEqual([after, before]);
  };
  fc.assert(fc.property(value, value, check), { numRuns: 2000 });
});
