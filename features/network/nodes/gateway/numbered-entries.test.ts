import * as fc from "fast-check";
import { assert, describe, test } from "vitest";
import { NumberedEntries } from "./numbered-entries.ts";

/** Far more than can be looked up without a map. */
const MANY = 20_000;

const step = fc.oneof(
  fc.record({ add: fc.integer({ min: 1, max: MANY }) }),
  fc.record({ take: fc.integer({ min: 0, max: MANY }) }),
);

describe("numbered entries", () => {
  test("match the contents and order of a Map", async () => {
    await fc.assert(
      fc.property(fc.array(step), (steps) => {
        const entries = new NumberedEntries(() => ({ of: 0 }));
        const map = new Map<number, { of: number }>();
        for (const one of steps) {
          if ("add" in one) {
            for (let i = 0; i < one.add; i++) {
              const number = entries.next;
              entries.add().of = number;
              if (i === 0) map.set(number, { of: number });
              else entries.take(number);
            }
          } else {
            const number = entries.next - one.take;
            assert.deepEqual(entries.take(number), map.get(number));
            map.delete(number);
            assert.isUndefined(entries.get(number));
          }
          assert.equal(entries.size, map.size);
        }
        assert.deepEqual([...entries], [...map]);
        for (const [number, entry] of map) assert.deepEqual(entries.get(number), entry);
      }),
    );
  });

  test("can be deleted during iteration", () => {
    const entries = new NumberedEntries(() => ({}));
    for (let i = 0; i < MANY; i++) entries.add();
    const seen: number[] = [];
    for (const [number] of entries) {
      seen.push(number);
      entries.take(number);
      entries.take(number + 1);
    }
    assert.lengthOf(seen, MANY / 2);
    assert.equal(entries.size, 0);
  });
});
