// One small run on real threads for each main feature whose thorough tests are `*.heavy.test.ts`.
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, expect, test } from "vitest";
import { call, createMesh, until } from "../support/mesh.ts";
import { Program } from "../support/program.ts";

const { readCut } = await import(new URL("../../dist/index.js", import.meta.url).href);

const COUNTER = `export default {
  capabilities: ["count"],
  init: () => ({ total: 0, acts: 0 }),
  receive(state, { add = 0, fail }) {
    if (fail) throw new Error("asked to fail");
    state.total += add;
    return { state: 1, value: { ...state, version: 1 } };
  },
  act(state) { state.acts++; },
  snapshot: (state) => state,
  restore: (state) => state,
};`;
const [FIRST, LAST] = ["sector-1/cluster-1/agent-1", "sector-2/cluster-1/agent-3"];
const topology = { sectors: 2, clustersPerSector: 1, agentsPerCluster: 3 };
const timeoutMs = 20_000;

let directory: string;
let agent: string;

beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), "mesh-features-"));
  agent = join(directory, "counter.mjs");
  writeFileSync(agent, COUNTER);
});
afterEach(() => rmSync(directory, { recursive: true }));

const start = (options = {}) =>
  createMesh({ agent, topology, workers: 2, log: "silent", ...options });

test("a cascade has every agent act once, and not before T", async () => {
  await using mesh = await start();
  const result = await mesh.cascade(
    { payload: { add: 1 }, at: "in 2s" },
    { strategy: "parallel", timeoutMs },
  );
  expect(result).toMatchObject({ status: "SUCCESS", selected: 6, ready: 6, acting: { count: 6 } });
  for (const { actErrorMs } of result.outcomes()) expect(actErrorMs).toBeGreaterThan(-1);
  expect(await call(mesh, LAST, {})).toMatchObject({ total: 1, acts: 1 });
});

test("a task is delegated to one capable agent", async () => {
  await using mesh = await start();
  const { agent: chosen, answer } = await mesh.delegate(
    { add: 4 },
    { requiresCapabilities: ["count"], timeoutMs },
  );
  expect(answer).toMatchObject({ state: 1, value: { total: 4 } });
  expect(await call(mesh, chosen, {})).toMatchObject({ total: 4 });
});

test("an agent that throws is restarted, and its neighbours are not", async () => {
  await using mesh = await start();
  await mesh.broadcast({ add: 1 }, { timeoutMs });
  await expect(call(mesh, FIRST, { fail: true })).rejects.toMatchObject({
    code: "MESH_AGENT_FAILED",
  });
  expect(await call(mesh, FIRST, {})).toMatchObject({ total: 0 });
  expect(await call(mesh, "sector-1/cluster-1/agent-2", {})).toMatchObject({ total: 1 });
});

test("a killed worker is replaced, and each accepted message takes effect once", async () => {
  await using mesh = await start();
  await Promise.all(Array.from({ length: 200 }, () => mesh.tell(FIRST, { add: 1 })));
  await mesh.kill("worker-1");
  expect(await call(mesh, FIRST, {})).toMatchObject({ total: 200 });
  await until("the restart is counted", () => mesh.status().restarts.workers === 1);
});

test("states come back from the data directory", async () => {
  const dataDir = join(directory, "data");
  {
    await using mesh = await start({ dataDir });
    expect(await mesh.tell(LAST, { add: 7 }, { durable: true })).toBe("accepted");
  }
  await using mesh = await start({ dataDir, workers: 1 });
  expect(await call(mesh, LAST, {})).toMatchObject({ total: 7 });
});

test("a frozen mesh continues from its file", async () => {
  const file = join(directory, "frozen.mesh");
  {
    await using mesh = await start();
    await call(mesh, LAST, { add: 3 });
    await mesh.freeze("all", { file });
  }
  await using mesh = await createMesh({ agent, from: await readCut(file), log: "silent" });
  expect(await call(mesh, LAST, {})).toMatchObject({ total: 3 });
});

test("a reloaded module keeps the states", async () => {
  await using mesh = await start();
  await call(mesh, LAST, { add: 2 });
  writeFileSync(agent, readFileSync(agent, "utf8").replace("version: 1", "version: 2"));
  await mesh.reload(undefined, { windowMs: 10 });
  expect(await call(mesh, LAST, {})).toMatchObject({ total: 2, version: 2 });
});

test("agents that are added get messages", async () => {
  await using mesh = await start({ topology: { ...topology, growth: 6 }, heartbeatMs: 50 });
  await mesh.scale.add(2);
  expect(await mesh.broadcast({}, { timeoutMs })).toMatchObject({ ready: 8 });
});

test("messages between threads are signed and verified", async () => {
  await using mesh = await start({ trust: "all" });
  await call(mesh, LAST, {});
  await until("a batch is verified", () => mesh.status().trust.verified > 0);
});

test("an isolated agent answers from its own process", async () => {
  const isolated = {
    module: agent,
    isolation: "process",
    allowWithoutNamespaces: true,
    turnMs: timeoutMs,
  };
  await using mesh = await start({ agent: isolated, workers: 1 });
  expect(await call(mesh, LAST, { add: 5 })).toMatchObject({ total: 5 });
});

test("the command line starts a mesh, runs a command and stops", async () => {
  const words =
    "start --agent counter.mjs --sectors 1 --clusters 1 --agents 2 --no-http --no-repl --json";
  const run = ["--run", `ask ${FIRST} '{"add":9}' --timeout 20s`];
  const { code, out, talk } = await new Program(directory, [...words.split(" "), ...run], "").ended;
  expect(code, talk).toBe(0);
  expect(out).toContain('"total":9');
});
