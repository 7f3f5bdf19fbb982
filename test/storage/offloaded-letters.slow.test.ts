// Dead letters whose calls have moved to the store, in real processes: a kill, a stop, a backup, and no data directory.
import { cpSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { gunzipSync } from "node:zlib";
import { expect, onTestFinished, test, vi } from "vitest";
import { restoreBackup } from "../../dist/console/cli/data/restore.js";
import { readCut } from "../../dist/index.js";
import { Bank } from "../support/bank.ts";
import { until } from "../support/mesh.ts";
import { startNamed, temporaryDirectory } from "../support/named.ts";

const KINDS = new URL("../agents/filing-kinds.mjs", import.meta.url);
const PROGRAM = new URL("../support/filing-process.mjs", import.meta.url);
const [COUNT, LENGTH] = [800, 60_000];
const ALL_FILED = Array.from({ length: COUNT }, (_, number) => [number, LENGTH]);

function beginOutage() {
  const outage = join(temporaryDirectory(), "outage");
  writeFileSync(outage, "");
  vi.stubEnv("FILING_OUTAGE", outage);
  onTestFinished(() => void vi.unstubAllEnvs());
  return outage;
}

const start = (options = {}) =>
  startNamed({ kinds: KINDS, workers: 1, maxActive: 600, ...options });
const failedCalls = (mesh) => mesh.deadLetters.summary().failedCalls;

async function flood(mesh) {
  for (const [number] of ALL_FILED)
    await mesh.get("archive", "a", { oneWay: true }).file(number, "x".repeat(LENGTH));
  await until(
    "all have failed",
    () => failedCalls(mesh).count === COUNT && failedCalls(mesh).inStore > 0,
  );
}

async function expectAllReplayed(mesh) {
  expect(await mesh.deadLetters.replayAll()).toEqual({ replayed: COUNT, remaining: 0 });
  expect(await mesh.get("archive", "a").filed()).toEqual(ALL_FILED);
}

test("they outlast a kill while they move, and a stop", async () => {
  const outage = beginOutage();
  const dataDir = temporaryDirectory();
  const killed = await new Bank(onTestFinished).start({ dataDir, workers: 1, outage }, PROGRAM);
  await killed.ask("send", ["a"], COUNT, LENGTH);
  await killed.kill();
  {
    await using mesh = await start({ dataDir });
    await until(
      "all have failed",
      () => failedCalls(mesh).count === COUNT && failedCalls(mesh).inStore > 0,
    );
  }
  rmSync(outage);
  await using mesh = await start({ dataDir });
  expect(failedCalls(mesh).inStore).toBeGreaterThan(0);
  await expectAllReplayed(mesh);
  await mesh.stop();
  await using again = await start({ dataDir });
  expect(failedCalls(again).count).toBe(0);
  expect(await again.named.store.counts()).not.toHaveProperty(["#calls.arguments"]);
}, 120_000);

test("a backup has them, whatever is discarded later, also while the mesh is frozen", async () => {
  const outage = beginOutage();
  await using mesh = await start({ dataDir: temporaryDirectory() });
  await flood(mesh);
  const { path } = (await mesh.backup()).backup;
  await mesh.freeze("all", { file: false });
  expect(await mesh.deadLetters.discard({ all: true })).toEqual({ discarded: COUNT, remaining: 0 });
  await mesh.thaw();
  await expect
    .poll(() => mesh.named.store.counts(), { timeout: 30_000 })
    .not.toHaveProperty(["#calls.arguments"]);
  await mesh.stop();
  await expect(mesh.deadLetters.discard({ all: true })).rejects.toMatchObject({
    code: "MESH_STOPPED",
  });

  rmSync(outage);
  const { data, state } = await restoreBackup(path, temporaryDirectory(), { env: {} });
  await using restored = await start({ dataDir: data, from: await readCut(state) });
  await expectAllReplayed(restored);
}, 120_000);

test("a mesh without a data directory keeps them too", async () => {
  const outage = beginOutage();
  await using mesh = await start();
  await flood(mesh);
  rmSync(outage);
  await expectAllReplayed(mesh);
}, 120_000);

test("the stored format opens", async () => {
  const fixture = new URL("../fixtures/offloaded-letters/", import.meta.url);
  const dataDir = temporaryDirectory();
  cpSync(new URL("data", fixture), dataDir, { recursive: true });
  for (const name of readdirSync(join(dataDir, "journal"))) {
    const path = join(dataDir, "journal", name);
    writeFileSync(path.replace(/\.gz$/, ""), gunzipSync(readFileSync(path)));
    rmSync(path);
  }
  rmSync(beginOutage());
  await using mesh = await start({ kinds: new URL("kinds.mjs", fixture), dataDir });
  expect(failedCalls(mesh)).toEqual({ count: 2, inStore: 2, isFull: false });
  await mesh.deadLetters.replayAll();
  expect(await mesh.get("archive", "a").filed()).toEqual([
    [1, 1000],
    [2, 2000],
  ]);
});
