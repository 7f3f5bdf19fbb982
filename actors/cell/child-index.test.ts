import * as fc from "fast-check";
import { expect, test } from "vitest";
import { ChildIndex } from "./child-index.ts";

test("a parent's children are those it spawned that have not left, youngest first", async () => {
  const step = fc.record({ parent: fc.integer({ min: 0, max: 3 }), child: fc.nat(19) });
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 100 }), (steps) => {
      const siblings = new ChildIndex(100, 120);
      const parents = new Map<number, number>();
      const model = new Map<number, number[]>();
      for (const { parent, child: place } of steps) {
        const child = 100 + place;
        const spawnedBy = parents.get(child);
        if (spawnedBy === undefined) {
          siblings.add(parent, child);
          parents.set(child, parent);
          model.set(parent, [child, ...(model.get(parent) ?? [])]);
        } else {
          siblings.remove(spawnedBy, child);
          parents.delete(child);
          model.set(
            spawnedBy,
            (model.get(spawnedBy) ?? []).filter((each) => each !== child),
          );
        }
        for (let each = 0; each < 4; each++) {
          expect(siblings.youngestFirst(each)).toEqual(model.get(each) ?? []);
        }
      }
    }),
  );
});
