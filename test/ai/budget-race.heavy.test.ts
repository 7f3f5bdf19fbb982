// Threads race for language model budgets: no node ever holds more than its limit.
import { once } from "node:events";
import { Worker } from "node:worker_threads";
import { assert, test } from "vitest";
import { createTopology } from "../../base/coordination/topology/topology.ts";
import { BudgetTree, budgetBytes } from "../../features/llm/llm-budget.ts";
import { printedSeed } from "../support/mesh.ts";

const SHAPE = { sectors: 2, clustersPerSector: 2, agentsPerCluster: 5 };
const THREADS = 3;
const LIMITS = {
  mesh: { nanoUsd: 60_000, tokens: 12_000 },
  sector: { nanoUsd: 40_000, tokens: 7_000 },
  cluster: { tokens: 4_000 },
};

/** Grants the whole budget, as in a single process. */
function fill(budget: BudgetTree): void {
  for (let purse = 0; purse < budget.purses; purse++) budget.put(purse, budget.limitOf(purse) ?? 0);
}

test("three threads spend the whole budget and never exceed it", async () => {
  const seed = printedSeed();
  const topology = createTopology(SHAPE);
  const shared = new SharedArrayBuffer(budgetBytes(topology, THREADS + 1));
  const budget = new BudgetTree(shared, 0, topology, LIMITS, 0);
  fill(budget);
  const file = new URL("../support/budget-race-worker.mjs", import.meta.url);
  let ended = 0;
  const ends = Array.from({ length: THREADS }, async (_, i) => {
    const workerData = {
      shared,
      topology: SHAPE,
      limits: LIMITS,
      thread: i + 1,
      seed,
      rounds: 4_000,
    };
    const [end] = await once(new Worker(file, { workerData }), "message");
    ended++;
    return end as { readonly spent: number; readonly refused: number };
  });
  let looks = 0;
  while (ended < THREADS) {
    for (let purse = 0; purse < budget.purses; purse++)
      assert.isAtLeast(budget.freeIn(purse), 0, `seed ${seed}, purse ${purse}`);
    if (++looks % 100 === 0) await new Promise(setImmediate);
  }
  const told = await Promise.all(ends);
  assert.isAbove(looks, 100);
  assert.isAbove(
    told.reduce((sum, { refused }) => sum + refused, 0),
    0,
    "nobody was refused",
  );
  const spent = told.reduce((sum, end) => sum + end.spent, 0);
  // Tokens of the mesh, and of the two sectors.
  assert.equal(budget.spentFrom(1), spent);
  assert.equal(budget.spentFrom(3) + budget.spentFrom(5), spent);
  for (let purse = 0; purse < budget.purses; purse++) {
    const limit = budget.limitOf(purse);
    if (limit !== undefined)
      assert.equal(budget.freeIn(purse), limit - budget.spentFrom(purse), "all is given back");
  }
});

test("a dead thread's share of the budget is spent by its successor", () => {
  const topology = createTopology(SHAPE);
  const shared = new SharedArrayBuffer(budgetBytes(topology, 2));
  const limits = { sector: { tokens: 100 } };
  const dead = new BudgetTree(shared, 0, topology, limits, 1);
  fill(dead);
  assert.property(dead.reserve(0, { nanoUsd: 0.2, tokens: 70 }), "call");
  const waiting = dead.reserve(1, { nanoUsd: 0, tokens: 40 });
  assert.deepInclude("refusal" in waiting ? waiting.refusal : {}, {
    node: "sector-1",
    final: false,
  });
  const successor = new BudgetTree(shared, 0, topology, limits, 1);
  assert.deepEqual([successor.spentFrom(2), successor.spentFrom(3)], [1, 70]);
  const refused = successor.reserve(1, { nanoUsd: 0, tokens: 40 });
  assert.deepInclude("refusal" in refused ? refused.refusal : {}, {
    node: "sector-1",
    final: true,
  });
  assert.property(
    successor.reserve(10, { nanoUsd: 0, tokens: 40 }),
    "call",
    "sector-2 has its own",
  );
});
