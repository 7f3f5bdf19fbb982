import { expect, test } from "vitest";
import { failedRunLines } from "../../console/reports/failed-runs.ts";
import { defineKind, signal } from "../../dist/index.js";
import { testMesh } from "../../dist/testing/index.js";
import { down, start } from "../support/runs.ts";

test("health needs attention only while a failed run waits for an operator", async () => {
  let isDown = true;
  const { mesh, get } = await start((_, step) => step("pay", () => isDown && down()));
  const found = async () => (await failedRunLines(mesh)).map((line) => line.found);
  await expect(get({ idempotencyKey: "awaited" }).work()).rejects.toThrow("down");
  expect(await found()).toEqual([]);

  await get({ idempotencyKey: "one-way", oneWay: true }).work();
  await mesh.advance(1000);
  await mesh.crash();
  expect(await found()).toEqual([expect.stringMatching(/work of job:a: .*down/)]);

  isDown = false;
  await get({ idempotencyKey: "one-way" }).work();
  expect([await found(), mesh.deadLetters.list().length]).toEqual([[], 1]);
});

test("health leads through the repair of a run that a deploy failed at its signal", async () => {
  const paid = [];
  const kindsOf = (hasNewStep) => ({
    refund: defineKind({
      signals: { approved: signal(), confirmed: signal() },
      actions: {
        async run(ctx) {
          if (hasNewStep) await ctx.step("check for fraud", () => {});
          await ctx.step("notify the manager", () => {});
          await ctx.receive("approved");
          await ctx.step("pay", () => paid.push(ctx.key));
          await ctx.receive("confirmed");
        },
      },
    }),
  });
  await using mesh = await testMesh({ kinds: kindsOf(false), strict: true, log: "silent" });
  const advice = async () => {
    await mesh.advance(5000);
    return JSON.stringify(await failedRunLines(mesh));
  };
  await mesh.get("refund", "a", { oneWay: true }).run();
  await mesh.advance(5000);
  await mesh.redeploy({ kinds: kindsOf(true) });
  for (let i = 0; i < 2; i++) await mesh.get("refund", "a").approved();
  expect(await advice()).toContain("runs --status failed");
  const [{ id, error }] = await mesh.named.runs.list();
  expect(error).toMatch(/check for fraud.*a new action$/);

  await mesh.redeploy({ kinds: kindsOf(false) });
  await mesh.named.runs.replay("refund:a", id);
  const [, letter] = (await advice()).match(/signal approved.*dead-letters replay (\d+)/);
  expect(paid).toEqual([]);
  await mesh.deadLetters.replay(Number(letter));
  // The run does not wait for the second approval.
  expect([await advice(), paid, mesh.deadLetters.list().length]).toEqual(["[]", ["a"], 1]);
});

test.each([
  ["sleep", (ctx) => ctx.sleep(600_000)],
  ["signal", (ctx) => ctx.receive("approved")],
])("a replayed run that waits for a %s is not reported as stalled", async (what, wait) => {
  let isDown = true;
  const work = async (ctx, step) => {
    await step("pay", () => isDown && down());
    await wait(ctx);
    return "done";
  };
  // Without signals and interrupting actions, an agent reads fewer of its messages on arrival.
  const plain = { actions: { cancel() {}, change() {} } };
  const definition = what === "signal" ? { signals: { approved: signal() } } : plain;
  const { mesh, job, oneWay, runs } = await start(work, { definition });
  await oneWay.work();
  await mesh.advance(1000);
  isDown = false;
  await mesh.named.runs.replay("job:a", (await runs())[0].id);
  await mesh.advance(20_000);
  expect(mesh.status().stalled).toBeUndefined();
  expect(mesh.deadLetters.list()).toEqual([]);

  await mesh.crash();
  if (what === "signal") await job.approved();
  await mesh.advance(600_000);
  expect([await job.result(), await runs()]).toEqual(["done", []]);
});

test("health names a signal that was sent while its run had failed, but none from before the run", async () => {
  let isDown = true;
  const work = async (ctx, step) => {
    await step("pay", () => isDown && down());
    await ctx.receive("approved");
    return "done";
  };
  const { mesh, job, oneWay, runs } = await start(work, {
    definition: { signals: { approved: signal() } },
  });
  const advice = async () => {
    await mesh.advance(5000);
    return JSON.stringify(await failedRunLines(mesh));
  };
  await oneWay.approved();
  await mesh.advance(5000);
  await oneWay.work();
  await mesh.advance(1000);
  await oneWay.approved();
  await mesh.advance(1000);
  await mesh.crash();
  isDown = false;
  await mesh.named.runs.replay("job:a", (await runs())[0].id);
  const [, letter] = (await advice()).match(/signal approved.*dead-letters replay (\d+)/);
  expect(Number(letter)).toBe(mesh.deadLetters.list()[0].id);
  await mesh.deadLetters.replay(Number(letter));
  expect([await advice(), await job.result()]).toEqual(["[]", "done"]);
});

test("one-way repeats of a waiting run's call join it, and are no stall", async () => {
  let payments = 0;
  const work = async (ctx, step) => {
    await step("pay", () => ++payments);
    await ctx.receive("approved");
    return "done";
  };
  const { mesh, job, get } = await start(work, { definition: { signals: { approved: signal() } } });
  const deliver = (...args) => get({ oneWay: true, idempotencyKey: "event" }).work(...args);
  for (const copies of [2, 1, 100]) {
    await Promise.all(Array.from({ length: copies }, () => deliver(1)));
    await mesh.advance(15_000);
    expect(mesh.status().stalled).toBeUndefined();
  }
  await mesh.crash();
  await deliver(2);
  await job.approved();
  await mesh.advance(5000);
  expect([await job.result(), payments]).toEqual(["done", 1]);
  expect(mesh.deadLetters.list()).toMatchObject([{ message: ["job:a", "work", 2] }]);
});

test("awaited repeats of a waiting run's call are no stall, but another call behind them is", async () => {
  let payments = 0;
  const work = async (ctx, step) => {
    await step("pay", () => ++payments);
    await ctx.receive("approved");
    return "done";
  };
  const { mesh } = await start(work, { definition: { signals: { approved: signal() } } });
  const keys = Array.from({ length: 15 }, (_, i) => `k${i}`);
  const call = (key, options?) =>
    mesh.get("job", key, { idempotencyKey: "event", timeoutMs: 600_000, ...options }).work(1);
  for (const key of keys) await call(key, { oneWay: true });
  const repeats = Promise.all([...keys, ...keys].map((key) => call(key)));
  const incidents: unknown[] = [];
  mesh.on("incident", (incident) => incidents.push(incident));
  for (let i = 0; i < 90; i++) {
    await mesh.advance(500);
    expect(mesh.status().stalled).toBeUndefined();
  }
  expect(incidents).toEqual([]);

  await call("k14", { oneWay: true, idempotencyKey: "another event" });
  await mesh.advance(15_000);
  expect(mesh.status().stalled).toMatchObject({ count: 1, agents: [{ address: "job:k14" }] });
  for (const key of keys) await mesh.get("job", key).approved();
  expect(new Set(await repeats)).toEqual(new Set(["done"]));
  await mesh.advance(1000);
  expect(payments).toBe(keys.length + 1);
});
