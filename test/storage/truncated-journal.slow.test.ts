// A journal that has lost data is refused at start, and each way to recover that the error names works.
import {
  appendFileSync,
  cpSync,
  mkdtempSync,
  rmSync,
  statSync,
  truncateSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { segmentName } from "../../storage/journal/journal-segments.ts";
import { call, startMesh } from "../support/mesh.ts";

const AGENT = "sector-1/cluster-1/agent-1";
const root = mkdtempSync(join(tmpdir(), "truncated-"));
const whole = join(root, "whole");
afterAll(() => rmSync(root, { recursive: true, force: true }));

const topology = { sectors: 1, clustersPerSector: 1, agentsPerCluster: 2 };
const start = (dataDir, options = {}) =>
  startMesh("bank", { dataDir, topology, workers: 1, ...options });
const segment = (dataDir, number) => join(dataDir, "journal", segmentName(number));

function copy() {
  const dataDir = mkdtempSync(join(root, "copy-"));
  cpSync(whole, dataDir, { recursive: true });
  return dataDir;
}

async function balanceIn(dataDir, options = {}) {
  await using mesh = await start(dataDir, options);
  return await call(mesh, AGENT, {});
}

// Two runs, so two segments: a balance of 10 in the first, 20 in the second.
beforeAll(async () => {
  for (let run = 0; run < 2; run++) {
    await using mesh = await start(whole);
    for (let i = 0; i < 10; i++) await mesh.tell(AGENT, { add: 1 }, { durable: true });
  }
});

const cutBy = (bytes) => (dataDir) =>
  truncateSync(segment(dataDir, 2), statSync(segment(dataDir, 2)).size - bytes);

test.each([
  ["one byte short", cutBy(1), /had \d+ bytes at the last clean stop/],
  ["cut to its header", (dataDir) => truncateSync(segment(dataDir, 2), 64), /last clean stop/],
  ["empty", (dataDir) => truncateSync(segment(dataDir, 2), 0), /2\.journal is empty/],
  ["without its last segment", (dataDir) => rmSync(segment(dataDir, 2)), /2\.journal is missing/],
  ["without its first segment", (dataDir) => rmSync(segment(dataDir, 1)), /1\.journal is missing/],
  ["deleted", (dataDir) => rmSync(join(dataDir, "journal"), { recursive: true }), /is missing/],
])("a journal that is %s is refused", async (_, damage, loss) => {
  const dataDir = copy();
  damage(dataDir);
  const error = await start(dataDir).catch((error) => error);
  expect(error.code).toBe("MESH_JOURNAL_CORRUPT");
  expect(error.message).toMatch(loss);
  expect(error.message).toContain("--fresh");
});

test("deleting the file that the error names starts with what is left", async () => {
  const dataDir = copy();
  truncateSync(segment(dataDir, 2), 0);
  const { message } = await start(dataDir).catch((error) => error);
  rmSync(/delete (\S+) to start/.exec(message)[1]);
  expect(await balanceIn(dataDir)).toBe(10);
});

test("fresh starts empty, and so does the start after it", async () => {
  const dataDir = copy();
  cutBy(100)(dataDir);
  expect(await balanceIn(dataDir, { fresh: true })).toBe(0);
  expect(await balanceIn(dataDir)).toBe(0);
});

test("an empty journal is refused without a record of its extent too, which a directory may lack", async () => {
  const dataDir = copy();
  rmSync(join(dataDir, "extent.json"));
  rmSync(segment(dataDir, 2));
  truncateSync(segment(dataDir, 1), 0);
  await expect(start(dataDir)).rejects.toThrow(/is empty or has no header/);
});

test("incomplete data that a later crash left after the clean stop does not prevent a start", async () => {
  const dataDir = copy();
  appendFileSync(segment(dataDir, 2), "the start of a batch");
  writeFileSync(segment(dataDir, 3), "");
  expect(await balanceIn(dataDir)).toBe(20);
});
