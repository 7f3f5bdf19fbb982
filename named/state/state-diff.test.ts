import { expect, test } from "vitest";
import { change, firstState } from "../../test/agents/state-kinds.mjs";
import { differsFromTree, diffTree } from "./state-diff.ts";
import { copyTree, treeOf } from "./state-tree.ts";

test("asking whether a state differs agrees with the whole comparison, and does not disturb it", () => {
  const root = treeOf(firstState(40), new Set());
  const untouched = copyTree(root);
  expect(differsFromTree(root, untouched.state, untouched.copies)).toBe(false);

  let changed = 0;
  for (let seed = 1; seed <= 300; seed++) {
    const { state, copies } = copyTree(root);
    change(state, seed, false);
    const before = diffTree(root, state, copies);
    expect(differsFromTree(root, state, copies), `seed ${seed}`).toBe(before !== undefined);
    expect(diffTree(root, state, copies)?.edits, `seed ${seed}`).toEqual(before?.edits);
    if (before !== undefined) changed++;
  }
  expect(changed).toBeGreaterThan(200);
});
