import { expect, onTestFinished, test, vi } from "vitest";
import { controlOf } from "../../mailbox/lanes.ts";
import { CONTROL_TURNS } from "../../mailbox/layout.ts";
import { barePlan } from "../config/bare-plan.ts";
import { warmUp, yieldToWorkers } from "./jit-warmup.ts";

const plan = barePlan({ sectors: 1, clustersPerSector: 1, agentsPerCluster: 1 }, 1, 65_536);

test("all warm-up agents are READY each time, and the warm-up yields the thread", async () => {
  let turns = 0;
  const ready = await warmUp(plan, () => {
    turns++;
    return false;
  });
  expect(ready).toBe((1 + 40 + 8) * 300);
  expect(turns).toBeGreaterThan(20);
});

test("agents that are reused repeatedly are READY each time", async () => {
  expect(await warmUp(plan, () => false, true)).toBe((12 + 1 + 40 + 8) * 300);
});

test("the warm-up ends as soon as there is real work", async () => {
  let turns = 0;
  const ready = await warmUp(plan, () => ++turns === 2);
  expect(turns).toBe(2);
  expect(ready).toBeLessThan(40 * 300);
});

test.each([
  [0, 0],
  [100, 0],
  [1_000, 5],
])("at %i turns a ms, the spare thread pauses %i times between slices", async (rate, pauses) => {
  const control = controlOf(plan.memory.control, 1);
  let nowMs = 0;
  const clock = {
    nowMs() {
      control[CONTROL_TURNS] += rate;
      return ++nowMs;
    },
  };
  const timers = vi.spyOn(globalThis, "setTimeout");
  onTestFinished(() => timers.mockRestore());
  await yieldToWorkers(plan, clock)();
  expect(timers.mock.calls.filter(([, ms]) => ms === 20)).toHaveLength(pauses);
});
