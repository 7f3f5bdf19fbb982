import { assert, test } from "vitest";
import { CountRates } from "./count-rates.ts";

const looks = (...all: readonly (readonly [count: number, atMs: number])[]): number[] => {
  const rates = new CountRates(1);
  return all.map(([count, atMs]) => rates.sample(Uint32Array.of(count), atMs)[0]);
};

test("a rate is the count between two readings, even when the counter wraps", () => {
  assert.deepEqual(looks([100, 5_000], [150, 5_500], [150, 6_500]).slice(1), [100, 0]);
  assert.equal(looks([2 ** 32 - 10, 0], [20, 1_000])[1], 30);
});

test("a reading soon after another returns the same rate, and does not affect the next", () => {
  assert.deepEqual(looks([0, 0], [50, 1_000], [51, 1_010], [100, 2_000]).slice(1), [50, 50, 50]);
});

test("the rate is unknown at the first reading, and after a long gap", () => {
  assert.deepEqual(looks([7, 0], [8, 10], [900, 60_000], [901, 61_000]), [NaN, NaN, NaN, 1]);
});
