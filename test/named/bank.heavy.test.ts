// Bank transfers among named agents on one node. The accounts unload all the time.
import { join } from "node:path";
import { onTestFinished, test } from "vitest";
import { Bank } from "../support/bank.ts";
import { temporaryDirectory } from "../support/named.ts";

test("no acknowledged transfer is lost or applied twice under worker kills and kill -9", async () => {
  const bank = new Bank(onTestFinished);
  const options = { dataDir: temporaryDirectory(), maxActive: 16 };
  for (const workers of [2, 1, 2]) {
    const mesh = await bank.start({ ...options, workers });
    await mesh.transfer();
    await bank.progress();
    await mesh.ask("killWorker", workers);
    await bank.progress();
    await mesh.kill();
  }
  await bank.audit(await bank.start({ ...options, workers: 2 }));
}, 300_000);

test("a mesh that is frozen amid transfers continues elsewhere from the file alone", async () => {
  const bank = new Bank(onTestFinished);
  const from = join(temporaryDirectory(), "frozen.mesh");
  const mesh = await bank.start({ dataDir: temporaryDirectory(), maxActive: 16, workers: 2 });
  await mesh.transfer();
  await bank.progress(200);
  // One-way calls that the frozen mesh accepts later are in its journal, not in the file.
  const before = new Map(bank.outcomes);
  await mesh.ask("freeze", from);
  await mesh.kill();
  bank.outcomes = before;
  await bank.audit(await bank.start({ dataDir: temporaryDirectory(), from, workers: 1 }));
}, 300_000);
