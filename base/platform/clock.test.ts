import { performance } from "node:perf_hooks";
import { expect, test } from "vitest";
import { systemClock, trackWallOffset, WallStepDetector, wallNowMs } from "./clock.ts";

/** Two sums of doubles near 2^41 ms may differ in their last bits, and two calibrations by a microsecond. */
const TOLERANCE_MS = 0.005;

test("the clock agrees with performance, and never goes backwards", () => {
  let last = 0;
  for (let i = 0; i < 10_000; i++) {
    const before = performance.timeOrigin + performance.now();
    const now = systemClock.nowMs();
    const after = performance.timeOrigin + performance.now();
    expect(now).toBeGreaterThanOrEqual(before - TOLERANCE_MS);
    expect(now).toBeLessThanOrEqual(after + TOLERANCE_MS);
    expect(now).toBeGreaterThanOrEqual(last);
    last = now;
  }
});

/** A machine on which each reading of a clock takes `readingMs`, and whose wall clock counts whole ms. */
function machine(readingMs = 0.001) {
  const state = { nowMs: 1_700_000_000_000.3, stepMs: 0, readingMs };
  const nowMs = (): number => (state.nowMs += state.readingMs);
  const clock = {
    nowMs,
    wallOffsetMs: trackWallOffset(nowMs, () => Math.floor(nowMs() + state.stepMs)),
  };
  return { state, clock, steps: new WallStepDetector(clock) };
}

test.each([20_000.4, -3_600_000.7, 5])("a step of %d ms is measured, and reported once", (ms) => {
  const { state, clock, steps } = machine();
  state.stepMs = ms;
  expect(steps.takeStepMs()).toBeCloseTo(ms, 1);
  expect(wallNowMs(clock) - state.nowMs).toBeCloseTo(ms, 1);
  for (let i = 0; i < 2000; i++) expect(steps.takeStepMs()).toBe(0);
});

test("rounding, and preemption between two readings, are not steps", () => {
  const { state, steps } = machine();
  for (const readingMs of [0.013, 0.4, 7, 900]) {
    state.readingMs = readingMs;
    for (let i = 0; i < 500; i++) expect(steps.takeStepMs()).toBe(0);
  }
});

test("a wall clock that never advances does not hang the measurement", () => {
  const offsetMs = trackWallOffset(
    () => 5000,
    () => 1000,
  );
  expect(offsetMs()).toBe(-4000);
});

test("a clock without a wall clock is its own", () => {
  expect(wallNowMs({ nowMs: () => 7 })).toBe(7);
});
