// When a mode restricts the mesh, and how long work waits for it, in virtual time.
import { expect, test } from "vitest";
import { defineAgent, ready } from "../../dist/index.js";
import { testMesh } from "../../dist/testing/index.js";

const agent = defineAgent({
  capabilities: ["work"],
  init: () => ({}),
  async receive(_, message, ctx) {
    if (message === "fail") throw new Error("failed");
    if (message === "hang") await ctx.timers.sleep(3_600_000);
    return ready("done");
  },
});

async function meshWithout(down, total, more = {}) {
  const mesh = await testMesh({
    agent,
    topology: { sectors: 2, clustersPerSector: 1, agentsPerCluster: total / 2 },
    supervision: { intensity: { maxRestarts: 0 } },
    breakers: { clusterFailures: 1_000, sectorFailures: 1_000 },
    log: "silent",
    ...more,
  });
  await quarantine(mesh, mesh.refs.slice(0, down));
  return mesh;
}

async function quarantine(mesh, refs) {
  for (const ref of refs) await mesh.ask(ref, "fail").catch(() => {});
  await mesh.advance(8_000);
}

test("one of four agents in quarantine is reported, and the other three keep working", async () => {
  const mesh = await meshWithout(1, 4);
  expect(mesh.mode.status()).toMatchObject({ mode: "DEGRADED_MODERATE", restrictions: [] });
  expect((await mesh.delegate("task", { to: "work", priority: 0 })).answer.state).toBe(1);
  expect((await mesh.broadcast("hello")).ready).toBe(3);
  expect((await mesh.cascade({ payload: "go" })).ready).toBe(3);
});

test("the restrictions begin with the tenth agent and end with it, while the mode stays", async () => {
  const mesh = await meshWithout(9, 30);
  expect(mesh.mode.status()).toMatchObject({ mode: "DEGRADED_MODERATE", restrictions: [] });
  await quarantine(mesh, [9]);
  const task = mesh.delegate("task", { to: "work" });
  await mesh.advance(2_000);
  expect(mesh.mode.status()).toMatchObject({ mode: "DEGRADED_MODERATE", queued: 1 });
  await mesh.restart(mesh.address(9));
  expect((await task).answer.state).toBe(1);
  expect(mesh.mode.status().mode).toBe("DEGRADED_MODERATE");
});

test.each([
  ["delegate", 700, (mesh, options) => mesh.delegate("task", options)],
  ["broadcast", 700, (mesh, options) => mesh.broadcast("hello", options)],
  ["cascade", 700, (mesh, options) => mesh.cascade({ payload: 1 }, options)],
  ["scatterGather", 700, (mesh, options) => mesh.scatterGather({ payload: 1 }, options)],
  ["pipeline", 700, (mesh, options) => mesh.pipeline(1, ["work"], options)],
  ["a sample", 700, (mesh, options) => mesh.ask({ capability: "work" }, 1, options)],
  ["a cascade with the default timeout", 20_000, (mesh) => mesh.cascade({ payload: 1 })],
])("%s waits for a mode that an operator has set for %i ms", async (_, waitMs, start) => {
  const mesh = await meshWithout(0, 4);
  await mesh.mode.set("DEGRADED_MODERATE");
  const startMs = mesh.nowMs;
  await expect(start(mesh, { timeoutMs: 700 })).rejects.toMatchObject({ code: "MESH_MODE" });
  expect(Math.abs(mesh.nowMs - startMs - waitMs)).toBeLessThan(5);
  expect(mesh.mode.status().queued).toBe(0);
});

test("the wait for a mode counts toward the timeout", async () => {
  const mesh = await meshWithout(0, 4);
  await mesh.mode.set("DEGRADED_MODERATE");
  const startMs = mesh.nowMs;
  const task = mesh.delegate("hang", { timeoutMs: 5_000 });
  await mesh.advance(3_000);
  await mesh.mode.set("FULL");
  expect((await task).answer.state).toBe(0);
  expect(mesh.nowMs - startMs).toBeLessThan(5_100);
});

test("a wait for approval ends at a timeout that the caller chose", async () => {
  const mesh = await meshWithout(0, 4, { operators: { approve: () => new Promise(() => {}) } });
  await mesh.mode.set("EMERGENCY");
  const task = mesh.delegate("task", { priority: 3, timeoutMs: 700 });
  await expect(task).rejects.toThrow("could not begin within 700 ms");
});
