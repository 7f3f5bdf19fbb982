import { describe, expect, test } from "vitest";
import type { SupervisionOptions } from "../base/api/mesh/supervision.ts";
import {
  backoffMs,
  completeSupervision,
  DEFAULT_SUPERVISION,
  restartGroup,
  wantsRestart,
} from "./restart.ts";

const never = { next: () => 0 };
const always = { next: () => 0.999_999 };

describe("which children are restarted", () => {
  test.each([
    ["permanent", [true, true, true]],
    ["transient", [false, false, true]],
    ["temporary", [false, false, false]],
  ] as const)("a %s child after a normal end, a shutdown, a failure", (type, expected) => {
    const reasons = ["normal", "shutdown", "failed"] as const;
    expect(reasons.map((reason) => wantsRestart(type, reason))).toEqual(expected);
  });

  test("the child alone, all children, or the child and those started after it", () => {
    expect(restartGroup("one-for-one", 1, 4)).toEqual([1]);
    expect(restartGroup("one-for-all", 1, 4)).toEqual([0, 1, 2, 3]);
    expect(restartGroup("rest-for-one", 1, 4)).toEqual([1, 2, 3]);
  });
});

describe("the back-off", () => {
  const { backoff } = DEFAULT_SUPERVISION;

  test("is zero at first, then doubles up to its limit", () => {
    const waits = [0, 1, 2, 3, 4, 20, 5_000].map((earlier) => backoffMs(backoff, earlier, never));
    expect(waits).toEqual([0, 100, 200, 400, 800, 10_000, 10_000]);
  });

  test("is shortened by no more than the jitter", () => {
    expect(backoffMs(backoff, 1, always)).toBeCloseTo(50, 3);
    expect(backoffMs({ ...backoff, jitter: 0 }, 1, always)).toBe(100);
  });

  test("draws no random number when there is no delay", () => {
    const untouched = {
      next: () => {
        throw new Error("asked for chance");
      },
    };
    expect(backoffMs(backoff, 0, untouched)).toBe(0);
  });
});

describe("supervision options", () => {
  test("take their defaults when omitted", () => {
    expect(completeSupervision()).toEqual(DEFAULT_SUPERVISION);
    expect(completeSupervision({ intensity: { maxRestarts: 9 } }).intensity).toEqual({
      maxRestarts: 9,
      withinMs: 60_000,
    });
  });

  test.each<[SupervisionOptions, string]>([
    [{ strategy: "all" as never }, 'supervision.strategy: expected one of one-for-one, .*"all"'],
    [{ whenExceeded: "panic" as never }, "supervision.whenExceeded: expected one of quarantine"],
    [{ intensity: { maxRestarts: -1 } }, "supervision.intensity.maxRestarts: .*got -1"],
    [{ intensity: { maxRestarts: 1.5 } }, "supervision.intensity.maxRestarts: .*got 1.5"],
    [{ intensity: { withinMs: 0 } }, "supervision.intensity.withinMs: expected ms above 0, got 0"],
    [{ backoff: { firstMs: Number.NaN } }, "supervision.backoff.firstMs: .*got NaN"],
    [{ backoff: { factor: 0.5 } }, "supervision.backoff.factor: .*got 0.5"],
    [{ backoff: { maxMs: 99 } }, "supervision.backoff.maxMs: expected ms from 100 .*got 99"],
    [{ backoff: { jitter: 2 } }, "supervision.backoff.jitter: .*got 2"],
  ])("that are invalid are rejected by name: %j", (options, sentence) => {
    expect(() => completeSupervision(options)).toThrow(RangeError);
    expect(() => completeSupervision(options)).toThrow(new RegExp(sentence));
  });
});
