import * as fc from "fast-check";
import { expect, test } from "vitest";
import { SequenceMap } from "./sequence-map.ts";

test("behaves like a Map, also after it was cloned, and keeps no empty page", async () => {
  const steps = fc.array(fc.tuple(fc.boolean(), fc.nat(100), fc.nat(3)), { size: "large" });
  const run = (changes) => {
    const model = new Map();
    const map = new SequenceMap();
    for (const [sets, offset, value] of changes) {
      const sequence = 2 ** 40 + offset;
      if (sets) for (const each of [map, model]) each.set(sequence, value);
      else {
        expect(map.take(sequence)).toBe(model.get(sequence));
        model.delete(sequence);
      }
      expect([map.get(sequence), map.size]).toEqual([model.get(sequence), model.size]);
    }
    const clone = SequenceMap.of(structuredClone(map));
    expect(new Map(clone)).toEqual(model);
    for (const sequence of model.keys()) clone.take(sequence);
    expect(clone.pages.size).toBe(0);
  };
  await fc.assert(fc.property(steps, run));
});

test("gives its memory back as it empties, and keeps the remaining values in order", () => {
  const map = new SequenceMap();
  const count = 200_000;
  for (let i = count - 1; i >= 0; i--) map.set(2 ** 40 + i, i);
  const { length } = map.cells;
  for (let i = 0; i < count; i++) if (i % 50_000 !== 7) map.take(2 ** 40 + i);
  expect(map.cells.length).toBeLessThan(length / 4);
  map.set(2 ** 40 + count, 0);
  expect([...map].map(([, value]) => value)).toEqual([7, 50_007, 100_007, 150_007, 0]);
});
