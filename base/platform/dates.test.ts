import { expect, test } from "vitest";
import { wallSteps } from "./clock.ts";
import { retentionDateMs, toDateMs, withDates } from "./dates.ts";

function machine() {
  const state = { nowMs: 1_000_000, offsetMs: 0 };
  const clock = { nowMs: () => state.nowMs, wallOffsetMs: () => state.offsetMs };
  return { state, clock };
}

test("times become dates, and those that mean never stay so", () => {
  const { state, clock } = machine();
  state.offsetMs = 5000;
  expect(toDateMs(clock, 0)).toBe(0);
  const record = { atMs: 10, dueMs: undefined, delayMs: 10 };
  expect(withDates(clock, record, "atMs", "dueMs")).toEqual({ ...record, atMs: 5010 });
});

test("a step forward counts for a retention only once that retention has passed", () => {
  const { state, clock } = machine();
  state.offsetMs = 500_000;
  expect(retentionDateMs(clock, 60_000)).toBe(state.nowMs);
  state.nowMs += 59_999;
  expect(retentionDateMs(clock, 60_000)).toBe(state.nowMs);
  state.nowMs += 1;
  expect(retentionDateMs(clock, 60_000)).toBe(state.nowMs + 500_000);
});

test("the steps that are remembered have a limit, and keep the lowest offset", () => {
  const { state, clock } = machine();
  for (let step = 0; step < 1000; step++) {
    state.offsetMs += 2000;
    toDateMs(clock, 1);
  }
  expect(wallSteps(clock).length).toBeLessThanOrEqual(64);
  expect(retentionDateMs(clock, 60_000)).toBe(state.nowMs);
});
