import { assert, test } from "vitest";
import { compareBranches } from "./branch-comparison.ts";

test("shared fields match, one-sided fields are not contradictions, and the branches are merged", () => {
  const found = compareBranches({ a: 1, deep: { b: 2 } }, { a: 1, deep: { c: 3 } });
  assert.equal(found.same, 1);
  assert.deepEqual(found.onlyExpected, ["deep.b"]);
  assert.deepEqual(found.onlyReceived, ["deep.c"]);
  assert.isEmpty(found.contradictions);
  assert.deepEqual(found.merged, { a: 1, deep: { b: 2, c: 3 } });
});

test("a shared field that differs is a contradiction, reported with its path", () => {
  const { contradictions } = compareBranches({ a: { b: [1, 2] } }, { a: { b: [1, 3] } });
  assert.deepEqual(contradictions, [{ path: "a.b", expected: [1, 2], received: [1, 3] }]);
  assert.equal(compareBranches(1, 2).contradictions[0].path, "");
});
