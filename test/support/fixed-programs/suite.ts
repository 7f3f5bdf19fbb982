// Runs the programs of many seeds, and declares one test for each invariant.
import { beforeAll, expect, test } from "vitest";
import type { History } from "./history.ts";
import * as delivery from "./invariants/delivery.ts";
import type { Invariant } from "./invariants/invariant.ts";
import * as lifecycle from "./invariants/lifecycle.ts";
import * as order from "./invariants/order.ts";
import * as storedTurns from "./invariants/stored-turns.ts";
import { lineOf, storyOf } from "./story.ts";

const INVARIANTS: Invariant[] = [order, delivery, storedTurns, lifecycle].flatMap(Object.values);
/** The failing seeds of one invariant that get a story, and those that are listed. */
const MAX_STORIES = Number(process.env.STORIES ?? 2);
const MAX_LISTED = 20;
const MAX_MS_PER_SEED = 10_000;

/** `usualSeeds` is the number of seeds unless `SEEDS` is set. Fewer need not produce every situation. */
export function testInvariants(usualSeeds: number, run: (seed: number) => Promise<History>): void {
  const count = Number(process.env.SEEDS ?? usualSeeds);
  const firstSeed = (Number(process.env.SEED ?? 1) - 1) * count + 1;
  /** By seed: the first violation. By situation: its count. */
  const results = INVARIANTS.map((invariant) => ({ invariant, failures: new Map(), seen: {} }));
  const errors: string[] = [];

  function check(history: History): void {
    const { seed } = history.program;
    if (process.env.TRACE)
      console.log(history.entries.map((entry) => lineOf(history, entry)).join("\n"));
    for (const { invariant, failures, seen } of results)
      invariant.check(history, {
        fail(text, ...involved) {
          if (!failures.has(seed))
            failures.set(seed, `seed ${seed}: ${text}\n${storyOf(history, involved)}`);
        },
        saw(situation) {
          seen[situation] = (seen[situation] ?? 0) + 1;
        },
      });
  }

  beforeAll(async () => {
    for (let seed = firstSeed; seed < firstSeed + count; seed++)
      await run(seed).then(check, (error) => errors.push(`seed ${seed}: ${error.stack}`));
  }, count * MAX_MS_PER_SEED);

  test("each program runs to its end", () => expect(errors).toEqual([]));

  for (const { invariant, failures, seen } of results)
    test(invariant.name, () => {
      if (failures.size > 0) {
        const seeds = [...failures.keys()].slice(0, MAX_LISTED).join(", ");
        const stories = [...failures.values()].slice(0, MAX_STORIES);
        expect.fail([`${failures.size} of ${count} seeds fail: ${seeds}`, ...stories].join("\n\n"));
      }
      if (count >= usualSeeds)
        expect(
          invariant.needs.filter((need) => !seen[need]),
          "never happened",
        ).toEqual([]);
    });
}
