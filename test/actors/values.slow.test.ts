import { deepStrictEqual } from "node:assert";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { describe, expect, onTestFinished, test } from "vitest";
import { readCut } from "../../dist/index.js";
import { exactValues } from "../support/exact-values.ts";
import { call, startMesh, until } from "../support/mesh.ts";

const [FIRST, SAME_THREAD, OTHER_THREAD] = [1, 2, 4].map((n) => `sector-${n}/cluster-1/agent-1`);

/** Collects the texts of the process warnings with this code during the test. */
function warnings(code: string): string[] {
  const texts: string[] = [];
  const hear = (warning: Error & { code?: string }) =>
    warning.code === code && texts.push(warning.message);
  process.on("warning", hear);
  onTestFinished(() => void process.off("warning", hear));
  return texts;
}

describe('values: "exact"', () => {
  test("messages and answers arrive as they were, on any thread and in an operation", async () => {
    const warned = warnings("MESH_VALUE_CONVERTED");
    await using mesh = await startMesh("echo", { values: "exact" });
    const value = exactValues();
    for (const relay of [undefined, SAME_THREAD, OTHER_THREAD])
      deepStrictEqual(await call(mesh, FIRST, { relay, value }), value);
    await mesh.broadcast({ keep: value });
    await until("the broadcast", () => call(mesh, FIRST, { read: true }));
    deepStrictEqual(await call(mesh, FIRST, { read: true }), value);
    // Each agent has its own copy of a Set, which cannot be frozen.
    const sample = { select: "sector-1/cluster-1", sample: 5 };
    const { groups } = await mesh.ask(sample, { addTo: new Set() }, { timeoutMs: 20_000 });
    expect(groups).toMatchObject([{ outcome: { value: 1 } }]);
    const refused = { code: "MESH_UNSUPPORTED_VALUE", path: "message.value[0]" };
    await expect(call(mesh, FIRST, { value: [() => 1] })).rejects.toMatchObject(refused);
    await expect(async () => mesh.broadcast({ a: Symbol() })).rejects.toMatchObject({
      path: "payload.a",
    });
    expect(warned).toEqual([]);
  });

  test("states survive a frozen file and the journal, and each mode opens the other's data", async () => {
    const dataDir = mkdtempSync(join(tmpdir(), "mesh-30k-values-"));
    onTestFinished(() => rmSync(dataDir, { recursive: true, force: true }));
    const file = join(dataDir, "frozen.mesh");
    const value = exactValues();
    const start = (options: object) => startMesh("echo", { workers: 1, ...options });
    {
      await using mesh = await start({ dataDir });
      await call(mesh, OTHER_THREAD, { keep: new Map([["a", -0]]) });
    }
    {
      await using mesh = await start({ dataDir, values: "exact" });
      deepStrictEqual(await call(mesh, OTHER_THREAD, { read: true }), { a: -0 });
      await call(mesh, FIRST, { keep: value });
      await call(mesh, SAME_THREAD, { keep: new Set([7]) });
      await mesh.freeze("all", { file });
      await mesh.thaw();
    }
    for (const source of [{ dataDir }, { from: await readCut(file) }]) {
      await using mesh = await start({ ...source, values: "exact" });
      deepStrictEqual(await call(mesh, FIRST, { read: true }), value);
    }
    await using mesh = await start({ dataDir });
    deepStrictEqual(await call(mesh, SAME_THREAD, { read: true }), [7]);
  });
});

describe("the default value mode", () => {
  test("warns once, of the first lossy conversion on any thread", async () => {
    const warned = warnings("MESH_VALUE_CONVERTED");
    await using mesh = await startMesh("echo");
    await call(mesh, FIRST, { value: [new Date(), Buffer.from("a"), -0] });
    await mesh.inspect(FIRST);
    expect(await call(mesh, FIRST, { makeSet: true })).toEqual({ ids: [1] });
    await until("the warning", () => warned.length > 0);
    await call(mesh, OTHER_THREAD, { makeSet: true, value: new Map() });
    await mesh.stop();
    expect(warned).toEqual([expect.stringMatching(/^answer.ids: .*Set.*values: "exact"/)]);
  });

  test("a circular answer or send is refused with its path, and the agent keeps its state", async () => {
    await using mesh = await startMesh("echo", { workers: 1 });
    await call(mesh, FIRST, { keep: 7 });
    for (let round = 0; round < 5; round++) {
      await expect(call(mesh, FIRST, { circular: "answer" })).rejects.toMatchObject({
        code: "MESH_UNSUPPORTED_VALUE",
        message: expect.stringContaining("answer.self is circular"),
      });
      await expect(call(mesh, FIRST, { circular: "send" })).rejects.toThrow(
        "message.self is circular",
      );
    }
    expect(await call(mesh, FIRST, { read: true })).toBe(7);
    expect(mesh.status().restarts).toEqual({ agents: 0, workers: 0 });
  });
});

test("a misspelled option causes a process warning, and the mesh starts", async () => {
  const warned = warnings("MESH_UNKNOWN_OPTION");
  const options = { datadir: "x", topology: { total: 6 }, workers: 1 };
  await using mesh = await startMesh("echo", options);
  expect(mesh.status().agents.total).toBe(6);
  expect(warned).toEqual([
    'createMesh ignores the unknown option "datadir"; did you mean "dataDir"?',
  ]);
});

test("a misplaced or misspelled option of an operation causes one warning, with its fix", async () => {
  const warned = warnings("MESH_UNKNOWN_OPTION");
  await using mesh = await startMesh("echo");
  const operation = { payload: {}, at: "now" };
  await mesh.cascade(operation, { select: "sector-1", strategy: "parallel" });
  await mesh.broadcast({ anyField: 1 }, { select: "sector-1" });
  expect(warned).toEqual([]);
  for (let i = 0; i < 2; i++) await mesh.cascade(operation, { at: "in 60s" });
  await mesh.scatterGather({ ...operation, select: "sector-1" });
  await mesh.broadcast({}, { selct: "sector-1" });
  expect(warned).toEqual([
    'cascade ignores the option "at"; move it to the first argument',
    'scatterGather ignores the option "select"; move it to the second argument',
    'broadcast ignores the option "selct"; did you mean "select"?',
  ]);
});

test("threads report a misspelled hook, an agent's option and a missing await once for the mesh", async () => {
  const [warned, converted] = [warnings("MESH_UNKNOWN_OPTION"), warnings("MESH_VALUE_CONVERTED")];
  await using mesh = await startMesh("mistaken");
  for (const agent of [FIRST, OTHER_THREAD]) await call(mesh, agent, "pass");
  await until("the warnings", () => warned.length > 1 && converted.length > 0);
  await mesh.stop();
  expect(warned).toEqual([
    'the behavior has "action", which the mesh ignores; did you mean "act"?',
    'tell ignores the option "ttl"; did you mean "ttlMs"?',
  ]);
  expect(converted).toEqual([expect.stringContaining("an await is probably missing")]);
});
