// Operations meet cancellations, joins, routes, faults, backups and changes of the tree at random.
// `SEEDS=2000 npx vitest run operation-ledger` tries more seeds, and `SEEDS=1 SEED=77 TRACE=1` prints the steps of one.
import { expect, test } from "vitest";
import { runRandomOperations } from "../support/random-operations.ts";
import { sizeOf } from "../support/release-check.ts";

const SEEDS = Number(process.env.SEEDS ?? sizeOf({ usual: 20, release: 2000 }));
const FIRST = (Number(process.env.SEED ?? 1) - 1) * SEEDS + 1;

test.each(Array.from({ length: SEEDS }, (_, i) => FIRST + i))("seed %i", async (seed) => {
  expect(await runRandomOperations(seed, process.env.TRACE ? console.log : undefined)).toEqual([]);
});
