import { expect, test } from "vitest";
import { ColdStart } from "./cold-start.ts";

test("only a thread's first large operations are sent early, less each time", () => {
  const cold = new ColdStart();
  const earlier: number[] = [];
  const distorted: boolean[] = [];
  for (let operation = 1; operation <= 5; operation++) {
    earlier.push(Math.round(cold.earlierMs(operation, 1000, true)));
    distorted.push(cold.distorts(operation));
    for (let sector = 0; sector < 50; sector++) cold.finished(1 / 50);
  }
  expect(earlier).toEqual([900, 450, 225, 0, 0]);
  expect(distorted).toEqual([true, true, true, false, false]);
});

test("a small operation, and a send that is already due, are left as they are", () => {
  const cold = new ColdStart();
  expect(cold.earlierMs(1, 1000, false)).toBe(0);
  expect(cold.earlierMs(1, -20, true)).toBe(0);
  expect(cold.distorts(1)).toBe(false);
});
