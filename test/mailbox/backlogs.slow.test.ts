// What users see of a backlog: its limit, the report of a stall, calls that are withdrawn or cut off, and stored ones.
import { cpSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { gunzipSync } from "node:zlib";
import { describe, expect, onTestFinished, test, vi } from "vitest";
import { healthOf } from "../../console/reports/health.ts";
import { createMesh, defineKind } from "../../dist/index.js";
import { testMesh } from "../../dist/testing/index.js";

const MIB = 1024 * 1024;
const PAGE = "x".repeat(40_000);

async function start(options) {
  const gate = {};
  gate.promise = new Promise((resolve) => (gate.resolve = resolve));
  const worker = defineKind({
    state: () => ({ taken: 0, fed: 0 }),
    deadlineMs: Number.POSITIVE_INFINITY,
    actions: {
      async block(ctx) {
        ctx.waitsFor("the payment service");
        await gate.promise;
      },
      call: (ctx, key) => ctx.get("worker", key, { timeoutMs: 3_600_000 }).read(),
      take: (ctx) => void ctx.state.taken++,
      feed(ctx, key) {
        ctx.state.fed += 10;
        for (let i = 0; i < 10; i++) ctx.get("worker", key, { oneWay: true }).take(PAGE);
      },
      read: (ctx) => ctx.state,
    },
  });
  const mesh = await testMesh({ realWaitMs: 0, log: "silent", kinds: { worker }, ...options });
  onTestFinished(() => mesh.stop());
  const oneWay = (key, more) => mesh.get("worker", key, { oneWay: true, ...more });
  await oneWay("slow").block();
  const release = async () => {
    gate.resolve();
    await mesh.advance(2_000);
    await mesh.settle();
  };
  return { mesh, oneWay, release };
}

const codeOf = (promise) =>
  promise.then(
    () => "accepted",
    (error) => error.code ?? error,
  );

test("a full overflow refuses what would add to it, loses nothing, and recovers", async () => {
  const { mesh, oneWay, release } = await start({ overflowBytes: 2 * MIB });
  const feeder = mesh.get("worker", "feeder");
  const outcomes = [];
  for (let i = 0; i < 12; i++) outcomes.push(await codeOf(feeder.feed("slow")));
  const fed = 10 * outcomes.indexOf("MESH_OVERFLOW_FULL");
  expect(fed * PAGE.length).toBeGreaterThan(2 * MIB);
  expect(outcomes.at(-1)).toBe("MESH_OVERFLOW_FULL");
  await oneWay("feeder").feed("slow");
  await mesh.advance(2_000);
  expect(await feeder.read()).toEqual({ taken: 0, fed });
  expect(mesh.status().messages.deadLettered).toBe(1);
  await expect(oneWay("slow").take()).rejects.toThrow(/worker:slow .* raise overflowBytes/);
  expect(await codeOf(oneWay("idle").take())).toBe("accepted");
  expect(mesh.status().overflow).toMatchObject({ limitBytes: 2 * MIB, isFull: true });
  expect(mesh.incidents()).toContainEqual(
    expect.objectContaining({ subject: "mesh", decision: "shed" }),
  );

  await release();
  await feeder.feed("slow");
  await mesh.settle();
  expect(await mesh.get("worker", "slow").read()).toMatchObject({ taken: fed + 10 });
  expect(mesh.status().overflow).toBeUndefined();
});

test("a mailbox policy of the user keeps its meaning for named agents", async () => {
  const { mesh, oneWay, release } = await start({
    mailbox: { maxMessages: 4, overflow: Array(4).fill("reject") },
  });
  await mesh.advance(10);
  const outcomes = [];
  for (let i = 0; i < 10; i++) outcomes.push(await codeOf(oneWay("slow").take()));
  expect(outcomes.at(-1)).toBe("MESH_UNDELIVERABLE");
  await release();
  const accepted = outcomes.filter((each) => each === "accepted");
  expect(await mesh.get("worker", "slow").read()).toMatchObject({ taken: accepted.length });
});

test("after ten seconds without progress, health and an incident name the agents and what they wait for", async () => {
  const { mesh, oneWay, release } = await start();
  await oneWay("caller").call("slow");
  await oneWay("caller").take();
  await mesh.advance(9_000);
  expect([mesh.incidents(), mesh.status().stalled]).toEqual([[], undefined]);
  await mesh.advance(60_000);
  expect(mesh.status().stalled).toMatchObject({
    count: 2,
    agents: [
      { address: "worker:slow", messages: 1, waitsFor: "the payment service" },
      { address: "worker:caller", messages: 1, waitsFor: "worker:slow" },
    ],
  });
  const incidents = mesh.incidents().map(({ subject, decision }) => `${subject} ${decision}`);
  expect(incidents.sort()).toEqual(["worker:caller wait", "worker:slow wait"]);
  const progress = async () =>
    (await healthOf(mesh, mesh.nowMs)).lines.find(({ name }) => name === "progress");
  expect(await progress()).toMatchObject({
    grade: "critical",
    found: expect.stringMatching(/worker:slow .* the payment service/),
    cure: "why worker:slow",
  });
  await release();
  expect(await progress()).toBeUndefined();
});

describe("a one-way call that waits for its agent", () => {
  const fill = async (options) => {
    const started = await start({ mailbox: { maxMessages: 2 }, ...options });
    for (let i = 0; i < 2; i++) await started.mesh.get("worker", "feeder").feed("slow");
    await started.mesh.advance(10);
    return started;
  };

  test("is withdrawn by its signal, and the others keep their place", async () => {
    const { mesh, oneWay, release } = await fill();
    const controller = new AbortController();
    const { signal } = controller;
    const calls = Array.from({ length: 30 }, (_, i) =>
      codeOf(oneWay("slow", i % 3 ? { signal } : {}).take()),
    );
    await mesh.advance(10);
    controller.abort("no longer needed");
    await release();
    expect(await Promise.all(calls)).toEqual(
      calls.map((_, i) => (i % 3 ? "no longer needed" : "accepted")),
    );
    expect(await codeOf(oneWay("slow", { signal }).take())).toBe("no longer needed");
    expect(await mesh.get("worker", "slow").read()).toMatchObject({ taken: 30 });
  });
});

describe("on real threads", () => {
  const FIXTURE = new URL("../fixtures/deadlocked/", import.meta.url);
  const kinds = new URL("../agents/fan-out-kinds.mjs", import.meta.url);
  const options = { kinds, workers: 1, maxActive: 300, custodyBytes: 4 * MIB, log: "silent" };

  function directory() {
    const path = mkdtempSync(join(tmpdir(), "mesh-backlog-"));
    onTestFinished(() => rmSync(path, { recursive: true, force: true }));
    return path;
  }

  async function expectArchived(mesh, each) {
    await vi.waitFor(() => expect(mesh.status().messages.inFlight).toBe(0), { timeout: 60_000 });
    const kept = () =>
      Promise.all(Array.from({ length: 20 }, (_, i) => mesh.get("archive", `u${i}`).kept()));
    await vi.waitFor(async () => expect(await kept()).toEqual(Array(20).fill(each)), {
      timeout: 60_000,
    });
  }

  test("a data directory that the last release deadlocked opens and drains", async () => {
    const dataDir = directory();
    cpSync(FIXTURE, dataDir, { recursive: true });
    for (const name of readdirSync(dataDir, { recursive: true }).filter((each) =>
      each.endsWith(".gz"),
    )) {
      writeFileSync(
        join(dataDir, name.slice(0, -3)),
        gunzipSync(readFileSync(join(dataDir, name))),
      );
      rmSync(join(dataDir, name));
    }
    await using mesh = await createMesh({ ...options, dataDir });
    await expectArchived(mesh, 12);
  }, 120_000);

  async function withBacklog(dataDir) {
    const gate = join(directory(), "open");
    const mesh = await createMesh({ ...options, dataDir });
    for (let i = 0; i < 20; i++) await mesh.get("archive", `u${i}`, { oneWay: true }).waitFor(gate);
    for (let i = 0; i < 45; i++) await mesh.get("campaign", `c${i}`).send();
    await vi.waitFor(() => expect(mesh.status().overflow?.bytes).toBeGreaterThan(36 * MIB), {
      timeout: 60_000,
    });
    return { mesh, open: () => writeFileSync(gate, "") };
  }

  test("stop() cuts waiting calls off with MESH_STOPPED, and the next start has the accepted ones", async () => {
    const dataDir = directory();
    const { mesh, open } = await withBacklog(dataDir);
    await vi.waitFor(() => expect(mesh.status().messages.handled).toBe(45 * 21), {
      timeout: 60_000,
    });
    const calls = [{}, { oneWay: true }].map((how) =>
      codeOf(mesh.get("archive", "u0", how).kept()),
    );
    await mesh.stop({ deadlineMs: 50 });
    expect(await Promise.all(calls)).toEqual(["MESH_STOPPED", "MESH_STOPPED"]);
    expect(await codeOf(mesh.get("archive", "u0", { oneWay: true }).kept())).toBe("MESH_STOPPED");
    open();
    await using next = await createMesh({ ...options, dataDir });
    await expectArchived(next, 45);
  }, 120_000);

  test("the overflow survives its worker, and is part of a cut", async () => {
    const { mesh, open } = await withBacklog(directory());
    onTestFinished(() => mesh.stop({ deadlineMs: 0 }));
    await mesh.kill("worker-1");
    await vi.waitFor(() => mesh.get("archive", "idle").kept(), { timeout: 60_000 });
    await mesh.freeze();
    const from = mesh.cut();
    await mesh.thaw();
    open();
    await expectArchived(mesh, 45);
    await using copy = await createMesh({ ...options, from });
    await expectArchived(copy, 45);
  }, 120_000);
});
