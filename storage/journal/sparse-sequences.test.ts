import { expect, test } from "vitest";
import { SEQUENCES_AN_EPOCH } from "../../actors/thread/epoch-ids.ts";
import { SeededRandom } from "../../testing/simulator/random.ts";
import { SparseSequences } from "./sparse-sequences.ts";

test.each([1, 7, 4096])("it agrees with a Map as it grows and shrinks, %i apart", (distance) => {
  const chance = new SeededRandom(Number(process.env.SEED ?? 1), "sequences");
  const [table, map] = [new SparseSequences(), new Map<number, number>()];
  const differences = [];
  for (const share of [0.9, 0.5, 0.02]) {
    for (let step = 0; step < 20_000; step++) {
      const sequence = chance.below(3) * SEQUENCES_AN_EPOCH + chance.below(1500) * distance;
      const isSet = chance.happens(share);
      const before = isSet ? table.set(sequence, step) : table.take(sequence);
      if (before !== map.get(sequence)) differences.push(sequence);
      if (isSet) map.set(sequence, step);
      else map.delete(sequence);
    }
    const inOrder = [...map].sort(([a], [b]) => a - b).map(([, value]) => value);
    expect([differences, table.size, [...table.values()]]).toEqual([[], map.size, inOrder]);
  }
});

test("the numbers from before a wrap come first, also in a clone", () => {
  const table = new SparseSequences();
  const last = 65_535 * SEQUENCES_AN_EPOCH;
  for (const [value, sequence] of [last + 1, last + 9, 0, 5].entries()) table.set(sequence, value);
  expect([...SparseSequences.of(structuredClone(table)).values()]).toEqual([0, 1, 2, 3]);
});
