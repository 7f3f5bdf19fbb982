import { describe, expect, test } from "vitest";
import { RateWatch } from "./rate-watch.ts";

/** Runs this many seconds at a rate, with a share of messages finding no capacity. Returns the reported states. */
function pass(
  watch: RateWatch,
  from: Counts,
  seconds: number,
  rate: number,
  refused = 0,
): string[] {
  const told: string[] = [];
  for (let i = 0; i < seconds; i++) {
    from.nowMs += 1000;
    from.sent += rate;
    from.refused += rate * refused;
    const news = watch.check(from.sent, from.refused, from.nowMs);
    if (news !== undefined) told.push(news.state);
  }
  return told;
}

interface Counts {
  nowMs: number;
  sent: number;
  refused: number;
}

const zero = (): Counts => ({ nowMs: 0, sent: 0, refused: 0 });

describe("a flood", () => {
  test("is more than ten times the usual rate with no capacity for it, and clears when traffic returns to normal", () => {
    const watch = new RateWatch();
    const counts = zero();
    expect(pass(watch, counts, 600, 1000)).toEqual([]);
    expect(watch.usual).toBeGreaterThan(800);
    expect(pass(watch, counts, 3, 50_000, 0.2)).toEqual(["begins", "goes-on", "goes-on"]);
    expect(pass(watch, counts, 9, 1000)).toEqual(Array(9).fill("goes-on"));
    expect(pass(watch, counts, 2, 1000)).toEqual(["ends"]);
    // The flood did not change the baseline.
    expect(watch.usual).toBeLessThan(1100);
  });

  test("is not reported for a burst that fits, or for a mesh that is full as usual", () => {
    const counts = zero();
    expect(pass(new RateWatch(), counts, 600, 1_000_000)).toEqual([]);
    expect(pass(new RateWatch(), zero(), 600, 1500, 0.1)).toEqual([]);
  });

  test("is not distorted by a stopped clock or by counters that reset", () => {
    const watch = new RateWatch();
    expect(watch.check(0, 0, 1000)).toBeUndefined();
    expect(watch.check(1e9, 1e9, 1000)).toBeUndefined();
    expect(watch.check(0, 0, 2000)).toBeUndefined();
  });
});
