// No agent is left out of operations or delegations on old measurements, or on those of another action.
import { describe, expect, test } from "vitest";
import { defineAgent, defineKind, ready } from "../../dist/index.js";
import { testMesh } from "../../dist/testing/index.js";

const HEARTBEAT_MS = 5000;
const SOON = { at: "in 300ms" };

/** Four units, whose `aim` prepares for as long as `aimMs` says. */
async function units(aimMs = (_key) => 0, options = {}) {
  const unit = defineKind({
    idleMs: 3_600_000,
    state: () => ({ ticks: 0 }),
    actions: {
      spawn() {},
      upload: (ctx) => ctx.sleep(1000),
      tick: (ctx) => ++ctx.state.ticks,
      aim: {
        async prepare(ctx) {
          const beganMs = ctx.clock.nowMs();
          await ctx.sleep(aimMs(ctx.key));
          return beganMs;
        },
        act: (_ctx, beganMs) => beganMs,
      },
      duck: { prepare: (ctx) => ctx.sleep(10), act: () => "down" },
    },
  });
  const mesh = await testMesh({ kinds: { unit }, log: "silent", ...options });
  for (const key of "abcd") await mesh.get("unit", key).spawn();
  return mesh;
}

/** Ten fixed agents, which take what `workMs` says. */
function fixed(workMs, more = {}, options = {}) {
  const agent = defineAgent({
    init: () => 0,
    async receive(_state, _message, ctx) {
      await ctx.timers.sleep(workMs(ctx.self));
      return ready(ctx.self);
    },
    ...more,
  });
  return testMesh({ agent, log: "silent", ...options });
}

async function repeat(times, step) {
  const results = [];
  for (let i = 0; i < times; i++) results.push(await step());
  return results;
}

describe("the action is predicted, not the agent", () => {
  test("slow calls of another action cost an idle agent no tick", async () => {
    await using mesh = await units();
    await repeat(5, () => mesh.get("unit", "a").upload());
    const forecast = await mesh.all("unit", { ...SOON, forecast: true }).tick();
    expect(forecast).toMatchObject({ scheduled: 4, skipped: 0 });
    expect(forecast.earliestQuorumMs - mesh.nowMs).toBeLessThan(10);
    for (const result of await repeat(5, () => mesh.all("unit", SOON).tick())) {
      expect(result.ready).toBe(4);
      expect(result.acting.p99).toBeLessThan(2);
    }
  });

  test("two actions that alternate each get their own lead time", async () => {
    await using mesh = await units(() => 1000);
    const pairs = await repeat(12, async () => [
      await mesh.all("unit", { at: "in 5s" }).aim(),
      await mesh.all("unit", SOON).duck(),
    ]);
    for (const result of pairs.flat()) {
      expect(result.ready).toBe(4);
      expect(result.acting.p99).toBeLessThan(5);
    }
    const [aimed] = pairs.at(-1);
    expect(aimed.arrivalMs - aimed.values.get("a")).toBeGreaterThanOrEqual(1000);
    expect(aimed.arrivalMs - aimed.values.get("a")).toBeLessThan(1200);
  });

  test("other calls count while they are running or queued", async () => {
    await using mesh = await units();
    await repeat(3, () => mesh.get("unit", "a").upload());
    const backlog = Promise.all([1, 2, 3].map(() => mesh.get("unit", "a").upload()));
    await mesh.advance(500);
    const busy = await mesh.all("unit", SOON).tick();
    expect(busy.outcomes.get("a")).toEqual({ status: "skipped", reason: "insufficient_lead_time" });
    await backlog;
    expect((await mesh.all("unit", SOON).tick()).ready).toBe(4);
  });
});

describe("a skip needs fresh evidence", () => {
  test("a slow named agent is tried every third time, and stays in once it is fast", async () => {
    let slowMs = 1000;
    await using mesh = await units((key) => (key === "a" ? slowMs : 0));
    await repeat(10, () => mesh.all("unit", { at: "in 3s" }).aim());
    const skips = async () => {
      const { skipped } = await mesh.all("unit", { ...SOON, forecast: true }).aim();
      expect((await mesh.all("unit", SOON).aim()).skipped).toBe(skipped);
      return skipped;
    };
    expect(await repeat(6, skips)).toEqual([1, 1, 0, 1, 1, 0]);
    slowMs = 0;
    expect(await repeat(8, skips)).toEqual([1, 1, 0, 0, 0, 0, 0, 0]);
  });

  test.each(["arrival", "ewma"])(
    "a fixed agent is back after three heartbeats (%s)",
    async (predictor) => {
      let slowMs = 1000;
      await using mesh = await fixed((self) => (self === 0 ? slowMs : 5), {}, { predictor });
      const run = async (at) => (await mesh.scatterGather({ payload: 1, at })).skipped;
      await repeat(10, () => run("in 3s"));
      expect(await run("in 300ms")).toBe(1);
      slowMs = 5;
      await mesh.advance(3 * HEARTBEAT_MS);
      expect(await repeat(5, () => run("in 300ms"))).toEqual([0, 0, 0, 0, 0]);
    },
  );

  test("probes keep a slow remote agent out for as long as it is slow", async () => {
    let slowMs = 1000;
    const workMs = (self) => (self === 0 ? slowMs : 5);
    const probe = (_state, { self }) => ({ rttMs: 2 * workMs(self), processingMs: 0 });
    await using mesh = await fixed(workMs, { probe });
    const run = async (at) => (await mesh.scatterGather({ payload: 1, at })).skipped;
    await repeat(10, () => run("in 3s"));
    await mesh.advance(10 * HEARTBEAT_MS);
    expect(await repeat(5, () => run("in 300ms"))).toEqual([1, 1, 1, 1, 1]);
    slowMs = 5;
    await mesh.advance(3 * HEARTBEAT_MS);
    expect(await repeat(5, () => run("in 300ms"))).toEqual([0, 0, 0, 0, 0]);
  });

  test("delegate returns to an agent that has recovered, and rarely tries one that has not", async () => {
    let slowMs = 2000;
    await using mesh = await fixed((self) => [slowMs, 100][self] ?? 500);
    await repeat(5, () => mesh.scatterGather({ payload: 1, at: "in 5s" }));
    const chosen = async () => (await mesh.delegate("task")).answer.value;
    const before = await repeat(300, chosen);
    expect(before.filter((self) => self === 1).length).toBeGreaterThanOrEqual(270);
    expect(before.filter((self) => self === 0).length).toBeLessThanOrEqual(2);
    slowMs = 10;
    const after = (await repeat(600, chosen)).slice(-100);
    expect(after.filter((self) => self === 0).length).toBeGreaterThanOrEqual(90);
  });
});
