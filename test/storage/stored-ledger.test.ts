// Stored accounts pay each other in virtual time, through crashes, stops, backups and changes of the tree.
// `SEEDS=2000 npx vitest run stored-ledger.test` tries more seeds, and `SEEDS=1 SEED=77 TRACE=1` prints the steps of one.
import { expect, test } from "vitest";
import { restoreDump } from "../../features/named/stores/dump.ts";
import { MemoryStore } from "../../features/named/stores/memory-store.ts";
import { withoutOperations } from "../../runtime/backups/without-operations.ts";
import { readTestOptions } from "../../testing/options.ts";
import { TestRun } from "../../testing/test-run.ts";
import * as agent from "../agents/ledger-agents.mjs";
import * as kinds from "../agents/wallet-kinds.mjs";
import { randomOf } from "../support/mesh.ts";
import { sizeOf } from "../support/release-check.ts";
import { Auditor, Teller, treeOf, WAYS } from "../support/stored-ledger.mjs";

const SEEDS = Number(process.env.SEEDS ?? sizeOf({ usual: 12, release: 2000 }));
const FIRST = (Number(process.env.SEED ?? 1) - 1) * SEEDS + 1;
const STEPS = 8;
const trace = process.env.TRACE ? console.log : () => {};
const paidWays = new Set();

async function runLedger(seed) {
  const random = randomOf(seed * 7919);
  const below = (count) => Math.floor(random() * count);
  const options = {
    ...{ seed, workers: 1 + below(2), log: process.env.TRACE ? "warn" : "silent" },
    ...{ checkpointMs: [10, 100, 1000][below(3)], maxDeliveries: 20 },
    ...(random() < 0.3 && { mailbox: { maxMessages: 4 } }),
    ...(random() < 0.3 && { faults: "crashes" }),
  };
  trace(options);
  const run = new TestRun(readTestOptions({ ...options, agent, kinds, tree: treeOf(2) }));
  await run.start();
  const { mesh } = run;
  const auditor = new Auditor();
  const teller = new Teller(mesh, treeOf(2), random, (...line) => {
    trace(...line);
    auditor.note(...line);
  });
  if (random() < 0.1) await teller.grow(60_000);
  const readBooks = async () => {
    await mesh.advance(3000);
    await mesh.settle();
    return teller.readBooks();
  };
  let backup: unknown;
  const faults = {
    crash: () => mesh.crash({ downMs: below(2) * 500 }),
    worker: () => mesh.crashWorker(teller.any("account")),
    async stop() {
      await run.stop([0, 1, 3000][below(3)]);
      await run.start();
    },
    async backUp() {
      backup = withoutOperations((await mesh.liveCut()).cut);
    },
    async restore() {
      if (backup === undefined) return;
      await run.stop(0);
      auditor.emitted.clear();
      // As in a new data directory.
      run.machine.store = new MemoryStore();
      await restoreDump(backup.stored, run.machine.store);
      await run.start(backup);
      auditor.startOver(await readBooks());
    },
    async changeTree() {
      const { clusters, agents } = teller.tree.bank;
      // The tree cannot change under a running operation.
      while ((await mesh.operations.list()).length > 0) await mesh.advance(100);
      for (const way of WAYS) teller.pay(way, 40);
      await run.stop(0);
      teller.tree = treeOf(clusters + below(2), agents.account + 1);
      await mesh.redeploy({ agent, kinds, tree: teller.tree });
      backup = undefined;
    },
    audit: async () => auditor.note("books", await readBooks()),
  };
  for (let step = 0; step < STEPS; step++) {
    if (random() < 0.3) void teller.cascade(below(2) * 100);
    for (let burst = below(4); burst >= 0; burst--) {
      await mesh.advance([0, 2, 60][below(3)]);
      for (let i = below(8); i >= 0; i--) teller.pay(teller.pick(WAYS), 40);
      if (random() < 0.4) void teller.drawNumber();
    }
    await mesh.advance(random() * [0.5, 5, 200][below(3)]);
    const fault = teller.pick(["crash", "crash", "worker", ...Object.keys(faults)]);
    trace(step, fault);
    await faults[fault]();
  }
  await mesh.endFaults();
  await faults.audit();
  await mesh.stop();
  for (const [way, count] of Object.entries(auditor.paid)) if (count > 0) paidWays.add(way);
  return auditor.violations;
}

test.each(Array.from({ length: SEEDS }, (_, i) => FIRST + i))("seed %i", async (seed) => {
  expect(await runLedger(seed)).toEqual([]);
});

test.runIf(SEEDS > 10)("the seeds pay in every way that does not throw", () => {
  expect([...paidWays].sort()).toEqual([...WAYS, "act"].filter((way) => way !== "thrown").sort());
});
