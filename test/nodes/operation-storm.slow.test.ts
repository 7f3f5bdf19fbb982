import { expect, test } from "vitest";
import { operationStorm } from "../support/node-operations.ts";

const SEED = Number(process.env.SEED ?? 1);
const SEEDS = Number(process.env.SEEDS ?? 12);
const seeds = Array.from({ length: SEEDS }, (_, i) => SEED + i);

test.each(seeds)("operations on several nodes keep their promises (seed %i)", async (seed) => {
  const { violations, story, results, acts } = await operationStorm(seed);
  expect(violations, story.join("\n")).toEqual([]);
  expect(results + acts).toBeGreaterThan(0);
});

test("the ledger finds a node that acts without its lease", async () => {
  const ignoreLease = ({ mesh }) => {
    const { lease } = mesh.mainServices.nodes.operations;
    lease.set(Number.MAX_VALUE);
    lease.set = () => {};
  };
  const rules = new Set();
  for (let seed = 1; seed <= 40 && !rules.has("lease"); seed++)
    for (const { rule } of (await operationStorm(seed, ignoreLease)).violations) rules.add(rule);
  expect(rules).toContain("lease");
});
