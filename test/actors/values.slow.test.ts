import { deepStrictEqual } from "node:assert";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { describe, expect, onTestFinished, test } from "vitest";
import { readCut } from "../../dist/index.js";
import { exactValues } from "../support/exact-values.ts";
import { call, startMesh, until } from "../support/mesh.ts";

const [FIRST, SAME_THREAD, OTHER_THREAD] = [1, 2, 4].map((n) => `sector-${n}/cluster-1/agent-1`);

describe("values", () => {
  test("messages and answers arrive as they were, on any thread and in an operation", async () => {
    await using mesh = await startMesh("echo");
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
  });

  test("states survive a frozen file and the journal", async () => {
    const dataDir = mkdtempSync(join(tmpdir(), "mesh-30k-values-"));
    onTestFinished(() => rmSync(dataDir, { recursive: true, force: true }));
    const file = join(dataDir, "frozen.mesh");
    const value = exactValues();
    const start = (options: object) => startMesh("echo", { workers: 1, ...options });
    {
      await using mesh = await start({ dataDir });
      await call(mesh, FIRST, { keep: value });
      await call(mesh, SAME_THREAD, { keep: new Set([7]) });
      await mesh.freeze("all", { file });
      await mesh.thaw();
    }
    for (const source of [{ dataDir }, { from: await readCut(file) }]) {
      await using mesh = await start(source);
      deepStrictEqual(await call(mesh, FIRST, { read: true }), value);
    }
    await using mesh = await start({ dataDir });
    deepStrictEqual(await call(mesh, SAME_THREAD, { read: true }), new Set([7]));
  });

  test("the removed option `values` is refused", async () => {
    await expect(startMesh("echo", { values: "exact" })).rejects.toMatchObject({
      code: "MESH_INVALID_OPTION",
      message: expect.stringContaining('"values"; remove it'),
    });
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
