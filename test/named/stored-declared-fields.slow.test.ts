// Renamed fields and removed kinds on real threads, with data directories that have a list of fields or none.
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, test } from "vitest";
import { createMesh } from "../../dist/index.js";
import { withStoppedDirectory } from "../../dist/runtime/named/stopped-directory.js";
import { releaseModule } from "../support/account-releases.ts";
import { copyOfData } from "../support/fixtures.ts";
import { until } from "../support/mesh.ts";
import { temporaryDirectory } from "../support/named.ts";

const BALANCE = '{ field: "balance" }';
const MOVED = '{ field: "balance", version: 2, migrate: (old) => ({ balance: old.credits }) }';
const RENAMED = /account no longer has the field credits, and now has the field balance/;

const start = (dataDir, kinds, options = {}) =>
  createMesh({ kinds, dataDir, maxActive: 64, workers: 2, log: "silent", ...options });

describe.each(["undeclared-fields", "undeclared-fields-killed", "declared-fields"])(
  "%s",
  (name) => {
    test("refuses a rename at each start, until the version is raised", async () => {
      const dataDir = copyOfData(name);
      for (let i = 0; i < 2; i++)
        await expect(start(dataDir, releaseModule(BALANCE))).rejects.toThrow(RENAMED);
      await expect(start(dataDir, releaseModule('{ ledger: "posts" }'))).rejects.toThrow(
        /the table lines, and now has the table posts/,
      );
      await using mesh = await start(dataDir, releaseModule(MOVED));
      expect(await mesh.get("account", "ada").get()).toEqual({ balance: 0 });
    });

    test("takes a new field and the removal of a finished workflow, but not that of the accounts", async () => {
      const dataDir = copyOfData(name);
      await expect(start(dataDir, releaseModule("{}", "refund"))).rejects.toThrow(
        "account:ada has a state",
      );
      await using mesh = await start(dataDir, releaseModule("{ more: { tier: 1 } }", "account"));
      expect(await mesh.get("account", "ada").get()).toMatchObject({ credits: 0, tier: 1 });
    });
  },
);

test("a snapshot brings its list of fields, also into a directory that has another", async () => {
  await using mesh = await start(copyOfData("declared-fields"), releaseModule());
  const { cut: from } = await mesh.liveCut();
  await expect(start(temporaryDirectory(), releaseModule(BALANCE), { from })).rejects.toThrow(
    RENAMED,
  );
  const dataDir = temporaryDirectory();
  await (await start(dataDir, releaseModule('{ field: "coupon" }'))).stop();
  // Only the list shows that `coupon`, which ada has, was never a field of state().
  await using restored = await start(dataDir, releaseModule("{ more: { tier: 1 } }"), { from });
  expect(await restored.get("account", "ada").get()).toEqual({ credits: 0, coupon: "X", tier: 1 });
});

test("refused starts neither run a call that is due nor use up its attempts", async () => {
  const dataDir = temporaryDirectory();
  const kinds = releaseModule();
  const mesh = await start(dataDir, kinds);
  await mesh.get("account", "ada").spend(90);
  await mesh.get("account", "ada").spendIn(3_600_000, 1);
  const lines = [];
  for await (const line of mesh.named.export("account")) lines.push(JSON.parse(line));
  await mesh.stop();
  for (const call of lines[0].schedule) call.dueMs = 1;
  await withStoppedDirectory(dataDir, kinds, (stopped) => stopped.import(lines, { replace: true }));
  for (let i = 0; i < 7; i++)
    await expect(start(dataDir, releaseModule(BALANCE))).rejects.toThrow(RENAMED);
  const logFile = join(temporaryDirectory(), "log");
  const logged = { log: "warn", logFile };
  await expect(start(dataDir, releaseModule(BALANCE), logged)).rejects.toThrow(RENAMED);
  expect(readFileSync(logFile, "utf8")).not.toContain("dropped");
  await using next = await start(dataDir, releaseModule(MOVED));
  const ada = next.get("account", "ada");
  await until("the call has run", async () => (await ada.get()).balance !== 10);
  expect(await ada.get()).toEqual({ balance: 9 });
});

test("a table is renamed by an export and an import", async () => {
  const dataDir = copyOfData("declared-fields");
  const kinds = releaseModule('{ ledger: "posts", version: 2, migrate: (old) => old }');
  const exported = async (source) => {
    const lines = [];
    for await (const line of source.export("account")) lines.push(JSON.parse(line));
    return lines;
  };
  await withStoppedDirectory(dataDir, kinds, async (stopped) => {
    const lines = await exported(stopped);
    const renamed = lines.map((line) => (line.table ? { ...line, table: "posts" } : line));
    await stopped.import(renamed, { replace: true });
  });
  await using mesh = await start(dataDir, kinds);
  expect(await exported(mesh.named)).toMatchObject([
    { state: { credits: 0 } },
    { table: "posts", row: 100, value: 100 },
  ]);
});
