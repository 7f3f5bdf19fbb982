// Runs the programs of many seeds, and declares one test for each invariant.
import { beforeAll, expect, test } from "vitest";
import type { History } from "./history.ts";
import * as delivery from "./invariants/delivery.ts";
import * as events from "./invariants/events.ts";
import type { Invariant } from "./invariants/invariant.ts";
import * as lifecycle from "./invariants/lifecycle.ts";
import * as order from "./invariants/order.ts";
import * as storedTurns from "./invariants/stored-turns.ts";
import { lineOf, storyOf } from "./story.ts";

/** The invariants of one kind of program, and how its history is put into words. */
export interface Checks<Log> {
  invariants: Invariant<Log>[];
  lineOf(history: Log, entry: never): string;
  storyOf(history: Log, involved: never[]): string;
}

const OF_FIXED_AGENTS: Checks<History> = {
  invariants: [order, delivery, storedTurns, lifecycle, events].flatMap(Object.values),
  lineOf,
  storyOf,
};
/** The failing seeds of one invariant that get a story, and those that are listed. */
const MAX_STORIES = 2;
const MAX_LISTED = 20;
const MAX_MS_PER_SEED = 5000;
const MAX_FURTHER_SEEDS = 1000;

/** `usualSeeds` is the number of seeds unless `SEEDS` is set. Fewer need not produce every situation. */
export function testInvariants<Log = History>(
  usualSeeds: number,
  run: (seed: number) => Promise<Log>,
  { invariants, lineOf, storyOf }: Checks<Log> = OF_FIXED_AGENTS,
): void {
  const count = Number(process.env.SEEDS ?? usualSeeds);
  const firstSeed = (Number(process.env.SEED ?? 1) - 1) * count + 1;
  /** By seed: the first violation. By situation: its count. */
  const results = invariants.map((invariant) => ({ invariant, failures: new Map(), seen: {} }));
  const errors: string[] = [];
  // Further seeds run while a situation is missing, so that no choice of `SEED` fails by bad luck.
  const maxCount = count < usualSeeds ? count : count + MAX_FURTHER_SEEDS;
  let ran = 0;

  function check(history: Log): void {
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

  const missingOf = ({ invariant, seen }) => invariant.needs.filter((need) => !seen[need]);
  const isEnough = (): boolean =>
    ran >= maxCount || (ran >= count && results.flatMap(missingOf).length === 0);

  beforeAll(
    async () => {
      while (!isEnough()) {
        const seed = firstSeed + ran++;
        await run(seed).then(check, (error) => errors.push(`seed ${seed}: ${error.stack}`));
      }
    },
    maxCount * MAX_MS_PER_SEED + 60_000,
  );

  test("each program runs to its end", () => expect(errors).toEqual([]));

  for (const result of results)
    test(result.invariant.name, () => {
      const { failures } = result;
      const seeds = [...failures.keys()].slice(0, MAX_LISTED).join(", ");
      const stories = [...failures.values()].slice(0, MAX_STORIES);
      if (failures.size > 0)
        expect.fail([`${failures.size} of ${ran} seeds fail: ${seeds}`, ...stories].join("\n\n"));
      if (count >= usualSeeds) expect(missingOf(result), "situations that no seed has").toEqual([]);
    });
}
