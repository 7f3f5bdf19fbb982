import fc from "fast-check";
import { expect, test } from "vitest";
import { SequenceMap } from "./sequence-map.ts";

test("behaves like a Map, also after it was cloned, and keeps no empty page", () => {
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
  fc.assert(fc.property(steps, run));
});
