import { expect, test } from "vitest";
import { contentionBetween } from "./contention.ts";

const START = { atMs: 0, cores: 2, othersMs: 0, runMs: 0, waitMs: 0 };
const inASecond = (times, workers = 2) =>
  contentionBetween(START, { ...START, atMs: 1000, ...times }, workers);

test("the process's own threads, and a little use by others, are no contention", () => {
  expect(inASecond({ runMs: 800, waitMs: 1200 })).toBe(0);
  expect(inASecond({ othersMs: 200 })).toBe(0);
});

test("two busy processes about halve the speed of two workers on two cores, idle or not", () => {
  expect(inASecond({ othersMs: 2000 })).toBeCloseTo(0.9, 1);
  expect(inASecond({ othersMs: 1000, runMs: 1000, waitMs: 1000 })).toBeCloseTo(0.7, 1);
});

test("busy processes do not matter while cores are left for the workers", () => {
  expect(inASecond({ cores: 8, othersMs: 6000 })).toBe(0);
  expect(inASecond({ cores: 8, othersMs: 6000 }, 8)).toBeGreaterThan(0.5);
});

test("long waits for a core show more competitors than cores, up to a limit", () => {
  expect(inASecond({ othersMs: 1700, runMs: 300, waitMs: 1700 })).toBeGreaterThan(3);
  expect(inASecond({ othersMs: 2000, runMs: 1, waitMs: 1e6 })).toBe(7);
});

test("counters that fall, as after a worker's replacement, add no contention", () => {
  expect(inASecond({ othersMs: 2000, runMs: -500, waitMs: -900 })).toBe(
    inASecond({ othersMs: 2000 }),
  );
  expect(inASecond({ othersMs: -50 })).toBe(0);
});
