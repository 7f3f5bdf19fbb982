// Durable messages that become dead letters outlive the process, and are replayed once.
import { spawnSync } from "node:child_process";
import { cpSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, expect, test } from "vitest";
import { readCut } from "../../storage/freeze/cut-file.ts";
import { isolatingCut, THREAT } from "../support/isolated-cluster.ts";
import { agentModule, call, startMesh, until } from "../support/mesh.ts";

const PAYER = "sector-1/cluster-1/agent-1";
const CLUSTER = "sector-1/cluster-2";
const PAYEE = `${CLUSTER}/agent-1`;
const DURABLE = { durable: true };
const SHAPE = { topology: { sectors: 1, clustersPerSector: 2, agentsPerCluster: 2 }, workers: 1 };

const root = mkdtempSync(join(tmpdir(), "stored-letters-"));
afterAll(() => rmSync(root, { recursive: true, force: true }));
const newDirectory = () => mkdtempSync(join(root, "data-"));
const start = (dataDir, options = {}) => startMesh("bank", { dataDir, ...SHAPE, ...options });
const listed = (mesh) => mesh.deadLetters.list({ limit: Infinity }).toReversed();
const amounts = (mesh) => listed(mesh).map(({ message }) => message.add);

/** A data directory in which the payee's cluster is isolated, so that each message to it becomes a dead letter at its sender. */
async function isolatedDirectory() {
  const dataDir = newDirectory();
  await (await start(dataDir, { from: await isolatingCut("bank", CLUSTER, SHAPE) })).stop();
  return dataDir;
}

/** Runs a script with `mesh` in a separate process, which is killed once the script's effects are in the journal. */
function runAndKill(dataDir, script) {
  const options = { ...SHAPE, agent: agentModule("bank").href, dataDir, log: "silent" };
  const program = `
    import { createMesh } from ${JSON.stringify(new URL("../../dist/index.js", import.meta.url).href)};
    const mesh = await createMesh(${JSON.stringify(options)});
    ${script}
    await mesh.journal.flushed();
    process.kill(process.pid, "SIGKILL");`;
  const run = spawnSync(process.execPath, ["--input-type=module", "--eval", program], {
    encoding: "utf8",
    timeout: 50_000,
  });
  expect([run.stderr, run.signal]).toEqual(["", "SIGKILL"]);
}

test("letters survive kill -9, and a replay takes effect once, also across another kill", async () => {
  const dataDir = await isolatedDirectory();
  runAndKill(
    dataDir,
    `await mesh.tell("${PAYEE}", { add: 1 }, { durable: true });
    mesh.tell("${PAYEE}", { add: 1000 });
    await mesh.tell("${PAYER}", { add: -50, to: "${PAYEE}" }, { durable: true });
    await mesh.ask("${PAYER}", {});`,
  );
  runAndKill(
    dataDir,
    `await mesh.threats.lift("${THREAT}", { by: "anna" });
    const [{ id }] = mesh.deadLetters.list();
    const results = await Promise.all([mesh.deadLetters.replay(id), mesh.deadLetters.replay(id)]);
    if (String(results) !== "true,false") throw new Error(String(results));`,
  );
  await using mesh = await start(dataDir);
  expect(listed(mesh)).toMatchObject([
    { reason: "circuit-open", target: PAYEE, message: { add: 1 }, durable: true },
  ]);
  expect([await call(mesh, PAYER, {}), await call(mesh, PAYEE, {})]).toEqual([-50, 50]);
});

test("a replay that meets the same obstacle leaves one letter; a frozen file carries it to another directory", async () => {
  let file: string;
  {
    await using mesh = await start(await isolatedDirectory());
    await mesh.tell(PAYER, { add: 2 }, { ...DURABLE, ttlMs: 0.001 });
    await until("the expired letter", () => listed(mesh).length === 1);
    expect(await mesh.tell(PAYEE, { add: 5 }, DURABLE)).toBe("dropped");
    expect(await mesh.deadLetters.replay(listed(mesh)[1].id)).toBe(false);
    expect(amounts(mesh)).toEqual([2, 5]);
    await mesh.threats.lift(THREAT, { by: "anna" });
    ({ file } = await mesh.freeze());
  }
  const dataDir = newDirectory();
  await (await start(dataDir, { from: await readCut(file) })).stop();
  await using mesh = await start(dataDir);
  expect(listed(mesh).map(({ reason }) => reason)).toEqual(["expired", "circuit-open"]);
  for (const { id } of listed(mesh)) expect(await mesh.deadLetters.replay(id)).toBe(true);
  expect([await call(mesh, PAYER, {}), await call(mesh, PAYEE, {})]).toEqual([2, 5]);
  expect(listed(mesh)).toEqual([]);
});

test("more letters at once than the journal's ring and the lane to main hold are all stored", async () => {
  const dataDir = await isolatedDirectory();
  const count = 12_000;
  {
    await using mesh = await start(dataDir);
    const text = "x".repeat(200);
    await Promise.all(
      Array.from({ length: count }, (_, add) => mesh.tell(PAYEE, { add, text }, DURABLE)),
    );
    expect(listed(mesh)).toHaveLength(count);
  }
  await using mesh = await start(dataDir);
  expect(amounts(mesh).toSorted((a, b) => a - b)).toEqual([...Array(count).keys()]);
});

test("the stored fixture of a journal with dead letters opens", async () => {
  const dataDir = newDirectory();
  cpSync(new URL("../fixtures/dead-letters/data", import.meta.url), dataDir, { recursive: true });
  await using mesh = await start(dataDir);
  expect(amounts(mesh)).toEqual([1, 50]);
  expect(await call(mesh, PAYER, {})).toBe(-50);
});
