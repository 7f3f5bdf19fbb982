import { expect, test } from "vitest";
import { youngGenerationMib } from "./heap.ts";

const MIB = 1024 * 1024;

test.each([
  [512, 1, 12],
  [1_024, 2, 24],
  [1_024, 4, 12],
  [2_048, 2, 96],
  [4_096, 4, 96],
  [65_536, 64, 96],
])("%i MiB and %i workers: young generations of %i MiB", (memoryMib, workers, expected) => {
  expect(youngGenerationMib(workers, memoryMib * MIB, true, 4096 * MIB)).toBe(expected);
});

test("a small heap gets the smallest young generation, also on a large machine", () => {
  expect(youngGenerationMib(2, 65_536 * MIB, true, 512 * MIB)).toBe(12);
});
