import { expect, test } from "vitest";
import { barePlan } from "../config/bare-plan.ts";
import { warmUp } from "./jit-warmup.ts";

const plan = barePlan({ sectors: 1, clustersPerSector: 1, agentsPerCluster: 1 }, 1, 65_536);

test("all agents of a rehearsal are READY each time, and it lets others have the thread", async () => {
  let turns = 0;
  const ready = await warmUp(plan, () => {
    turns++;
    return false;
  });
  expect(ready).toBe(40 * 300);
  expect(turns).toBeGreaterThan(20);
});

test("agents that come back again and again are READY as often", async () => {
  expect(await warmUp(plan, () => false, true)).toBe((12 + 40) * 300);
});

test("a rehearsal is over as soon as there is real work", async () => {
  let turns = 0;
  const ready = await warmUp(plan, () => ++turns === 2);
  expect(turns).toBe(2);
  expect(ready).toBeLessThan(40 * 300);
});
