import { expect, test } from "vitest";
import { youngGenerationMib } from "./heap.ts";

test.each([
  [512, 1, 12],
  [1_024, 2, 24],
  [1_024, 4, 12],
  [2_048, 2, 24],
  [4_096, 4, 24],
  [65_536, 64, 24],
])("%i MiB and %i workers: young generations of %i MiB", (memoryMib, workers, expected) => {
  expect(youngGenerationMib(workers, memoryMib * 1024 * 1024)).toBe(expected);
});
