import { expect, test } from "vitest";
import { change, firstState } from "../../../test/agents/state-kinds.mjs";
import { differsFromTree, diffTree } from "./state-diff.ts";
import { copyTree, NOT_A_TREE, treeOf } from "./state-tree.ts";

/** Some random changes put one object in two places. */
function orNotATree(compare) {
  try {
    return compare();
  } catch (error) {
    if (error === NOT_A_TREE) return NOT_A_TREE;
    throw error;
  }
}

test("asking whether a state differs agrees with the whole comparison, and does not disturb it", () => {
  const root = treeOf(firstState(40), new Set());
  const untouched = copyTree(root);
  expect(differsFromTree(root, untouched.state, untouched.copies)).toBe(false);

  let changed = 0;
  for (let seed = 1; seed <= 300; seed++) {
    const { state, copies } = copyTree(root);
    change(state, seed, false);
    const before = orNotATree(() => diffTree(root, state, copies));
    const differs = orNotATree(() => differsFromTree(root, state, copies));
    if (before === NOT_A_TREE) {
      expect(differs, `seed ${seed}`).not.toBe(false);
      continue;
    }
    expect(differs, `seed ${seed}`).toBe(before !== undefined);
    expect(diffTree(root, state, copies)?.edits, `seed ${seed}`).toEqual(before?.edits);
    if (before !== undefined) changed++;
  }
  expect(changed).toBeGreaterThan(100);
});
