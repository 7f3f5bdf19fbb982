import { expect, test } from "vitest";
import { evictOldest, setNewest } from "./bounded-map.ts";

test("a full map evicts the entry that was set longest ago, whatever was read", () => {
  const map = new Map();
  for (const key of ["a", "b", "a"]) setNewest(map, key, key.toUpperCase(), 2);
  map.get("b");
  setNewest(map, "c", "C", 2);
  expect([...map.values()]).toEqual(["A", "C"]);
});

test("a set loses its first member only above the limit", () => {
  const set = new Set([1, 2]);
  evictOldest(set, 2);
  evictOldest(set.add(3), 2);
  expect([...set]).toEqual([2, 3]);
});
