import * as fc from "fast-check";
import { expect, test } from "vitest";
import { ReleaseCalendar } from "./release-calendar.ts";

const NO_TIME = -1;

test("a free time is granted as requested", () => {
  const calendar = new ReleaseCalendar();
  expect(calendar.reserve(100.25, 0.5, 0, NO_TIME)).toBe(100.25);
  expect(calendar.reserve(100.75, 0.5, 0, NO_TIME)).toBe(100.75);
});

test("long work begins when it is due, and the next such work ends before it", () => {
  const calendar = new ReleaseCalendar();
  expect([0, 1, 2].map(() => calendar.reserve(1000, 200, 0, NO_TIME))).toEqual([1000, 800, 600]);
});

test("a thread that follows the calendar begins no send more than three slots late", async () => {
  const send = fc.record({
    dueMs: fc.integer({ min: 2000, max: 2400 }),
    workMs: fc.constantFrom(0.01, 0.3, 1, 2),
  });
  await fc.assert(
    fc.property(fc.array(send, { maxLength: 600, size: "max" }), (sends) => {
      const calendar = new ReleaseCalendar();
      const planned = sends.map((each) => ({
        ...each,
        atMs: calendar.reserve(each.dueMs, each.workMs, 10, NO_TIME),
      }));
      let freeMs = 0;
      let latestMs = 0;
      for (const { dueMs, workMs, atMs } of planned.sort((a, b) => a.atMs - b.atMs)) {
        const beginMs = Math.max(freeMs, atMs);
        latestMs = Math.max(latestMs, beginMs - dueMs);
        freeMs = beginMs + workMs;
      }
      expect(planned.filter(({ atMs, dueMs }) => atMs < 10 || atMs > dueMs)).toEqual([]);
      expect(latestMs).toBeLessThanOrEqual(6);
    }),
  );
});

test("a send for which no time is left gets the fallback", () => {
  const calendar = new ReleaseCalendar();
  const times = [0, 1, 2, 3].map(() => calendar.reserve(104.5, 2, 100, NO_TIME));
  expect(times).toEqual([104.5, 102, 100, NO_TIME]);
});

test("past slots are forgotten", () => {
  const calendar = new ReleaseCalendar();
  calendar.reserve(4, 2, 0, NO_TIME);
  expect(calendar.reserve(4 + 32_768, 2, 30_000, NO_TIME)).toBe(4 + 32_768);
});
