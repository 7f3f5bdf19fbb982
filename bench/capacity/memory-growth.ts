import { getHeapSpaceStatistics } from "node:v8";

/** The full size of V8's young generation, bytes. */
const NURSERY = 32 * 2 ** 20;

/**
 * Under load, V8 doubles the main thread's young generation at an arbitrary moment, adding 16 MiB. This triggers that
 * before the measurement.
 */
export function growNursery(): void {
  const size = (): number =>
    getHeapSpaceStatistics().find(({ space_name }) => space_name === "new_space")?.space_size ?? 0;
  const kept: object[] = [];
  for (let round = 0; size() < NURSERY && round < 200; round++) {
    kept.length = 0;
    for (let i = 0; i < 100_000; i++) kept.push({ i });
  }
}

/** How much greater the mean of the last quarter is than that of the first, as a share of that. */
export function growth(samples: readonly number[]): number {
  const quarter = Math.max(1, samples.length >>> 2);
  const mean = (part: readonly number[]): number =>
    part.reduce((sum, value) => sum + value, 0) / part.length;
  return mean(samples.slice(-quarter)) / mean(samples.slice(0, quarter)) - 1;
}
