import { expect, test } from "vitest";
import { shapeFor } from "./shape.ts";
import { createTopology } from "./topology.ts";

test.each([
  [1, [1, 1, 1]],
  [10, [5, 1, 2]],
  [100, [10, 2, 5]],
  [1_000, [20, 5, 10]],
  [30_000, [100, 10, 30]],
])("%i agents keep their shape, which stored data depends on", (total, shape) => {
  expect(Object.values(shapeFor(total))).toEqual(shape);
});

test("a topology has exactly its total", () => {
  for (const total of [2, 7, 97, 999, 1_009, 12_345])
    expect(createTopology({ total }).agents).toBe(total);
});

test("factors that are given are kept", () => {
  expect(shapeFor(120, { sectors: 2 }).sectors).toBe(2);
  expect(Object.values(shapeFor(120, { sectors: 2, agentsPerCluster: 60 }))).toEqual([2, 1, 60]);
});

test("a total that fits no shape is refused with what would fit", () => {
  expect(() => shapeFor(10, { sectors: 3 })).toThrow("total: expected a multiple of 3 (sectors 3)");
  expect(() => shapeFor(100_003)).toThrow("such as 100000, got 100003");
  expect(() => shapeFor(0)).toThrow("total: expected");
});
