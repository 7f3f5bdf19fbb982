import { expect, test } from "vitest";
import { seededRandom } from "../../platform/clock.ts";
import { RemoteClocks } from "./remote-clocks.ts";

const START_MS = 1_700_000_000_000;

/** A device at the end of a link whose delay varies by a fifth, and now and then by much more. */
function device({ clocks = new RemoteClocks(), row = 0, wayMs = 20, offsetMs = 0, ppm = 0 }) {
  const random = seededRandom(row + 1);
  const way = () => wayMs * (1 + random.next() / 5) + (random.next() < 0.05 ? 200 : 0);
  const it = {
    clocks,
    offsetMs,
    nowMs: START_MS,
    read: (meshMs: number) => meshMs + it.offsetMs + (meshMs - START_MS) * ppm * 1e-6,
    exchange(count: number, everyMs: number, heldMs = 0) {
      for (let i = 0; i < count; i++) {
        const t0 = it.nowMs + everyMs;
        const t1 = t0 + way();
        it.nowMs = t1 + heldMs + way();
        const stamps = [t1, t1 + heldMs].map((ms) => Math.floor(it.read(ms)));
        expect(clocks.observe(row, t0, stamps[0], stamps[1], it.nowMs)).toBe(true);
      }
    },
    errorIn: (ms: number) => Math.abs(clocks.toRemote(row, it.nowMs + ms) - it.read(it.nowMs + ms)),
  };
  return it;
}

test("99% of conversions are within 10 ms, on links of 2 to 150 ms with wrong and drifting clocks", () => {
  const clocks = new RemoteClocks();
  const errors: number[] = [];
  for (let row = 0; row < 200; row++) {
    const [wayMs, offsetMs] = [2 + (148 * row) / 199, 50 * row - 5000];
    const one = device({ clocks, row, wayMs, offsetMs, ppm: row % 2 ? 100 : -100 });
    one.exchange(8, 10);
    for (let beat = 0; beat < 60; beat++) {
      errors.push(one.errorIn(5000));
      one.exchange(1, 5000);
    }
  }
  errors.sort((a, b) => a - b);
  expect(errors[Math.floor(errors.length * 0.99)]).toBeLessThan(10);
  expect(errors[errors.length / 2]).toBeLessThan(2);
});

test.each([-400, -100, 0, 100, 400])("a drift of %i ppm is measured and extrapolated", (ppm) => {
  const one = device({ ppm, offsetMs: -START_MS });
  one.exchange(120, 5000);
  expect(Math.abs((one.clocks.reading(0)?.driftPpm as number) - ppm)).toBeLessThan(15);
  expect(one.errorIn(300_000)).toBeLessThan(6);
  const atMs = one.nowMs + 300_000;
  expect(one.clocks.toMesh(0, one.clocks.toRemote(0, atMs))).toBeCloseTo(atMs, 1);
});

test.each([0, 1, 2, 3])("congestion in one direction is not taken for drift (%i)", (phase) => {
  const clocks = new RemoteClocks();
  let nowMs = START_MS;
  const exchange = (count: number, downMs: number, upMs: number) => {
    for (let i = 0; i < count; i++, nowMs += 5000) {
      clocks.observe(0, nowMs, nowMs + downMs, nowMs + downMs, nowMs + downMs + upMs);
      expect(Math.abs(clocks.reading(0)?.driftPpm as number)).toBeLessThan(20);
    }
  };
  exchange(8 + phase, 8, 8);
  exchange(20, 510, 560);
  exchange(30, 8, 8);
});

test("an answer may be held for seconds on a link that is faster than the drift in that time", () => {
  const one = device({ wayMs: 0.05, ppm: 300 });
  one.exchange(60, 0, 5000);
  expect(one.errorIn(0)).toBeLessThan(2);
});

test.each([
  [3_600_000, 2],
  [-2000, 2],
  // Shorter than the round trip, so no exchange contradicts the estimate.
  [100, 16],
  [-100, 16],
])("a step of %i ms is followed within %i exchanges, and is not taken for drift", (ms, count) => {
  const one = device({ wayMs: 100, ppm: 100 });
  one.exchange(100, 5000);
  one.offsetMs += ms;
  one.exchange(count, 5000);
  expect(one.errorIn(0)).toBeLessThan(10);
  one.exchange(20, 5000);
  expect(Math.abs((one.clocks.reading(0)?.driftPpm as number) - 100)).toBeLessThan(40);
});

test("rows are independent, and one without an estimate converts nothing", () => {
  const clocks = new RemoteClocks();
  clocks.observe(3, 0, 1001, 1001, 2);
  clocks.observe(29_999, 0, -499, -499, 2);
  expect([3, 4, 29_999, 1e6].map((row) => clocks.toRemote(row, 10))).toEqual([1010, 10, -490, 10]);
  clocks.reset(3);
  expect([clocks.reading(3), clocks.toMesh(3, 10)]).toEqual([undefined, 10]);
});
