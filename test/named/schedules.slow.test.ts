// biome-ignore-all lint/suspicious/noAssignInExpressions: one-line actions
import { describe, expect, onTestFinished, test } from "vitest";
import { defineKind } from "../../dist/index.js";
import { testMesh } from "../../dist/testing/index.js";

const MINUTE_MS = 60_000;
const HOUR_MS = 60 * MINUTE_MS;

async function start({ idleMs = MINUTE_MS, ...options } = {}) {
  const runs = [];
  const outside = { call: () => {} };
  const actions = {
    plan: (ctx, method, ...args) => ctx.schedule[method](...args),
    read: (ctx) => ctx.state.done,
    async ring(ctx, label) {
      const { originId, redelivered } = ctx.envelope;
      runs.push({ label, originId, redelivered, nowMs: mesh.nowMs, wallMs: mesh.wallMs });
      await outside.call(ctx);
      ctx.state.done++;
    },
  };
  const kindOf = (given) => defineKind({ state: () => ({ done: 0 }), idleMs, actions: given });
  const mesh = await testMesh({ kinds: { alarm: kindOf(actions) }, log: "silent", ...options });
  onTestFinished(() => mesh.stop());
  return { mesh, alarm: mesh.get("alarm", "a"), runs, outside, actions, kindOf };
}

describe("a scheduled call", () => {
  test("keeps its id through retries, and then is a stored dead letter that can be replayed", async () => {
    const { mesh, alarm, runs, outside } = await start();
    outside.call = () => Promise.reject(new Error("down"));
    await alarm.plan("after", 10, "ring", "bill");
    await mesh.advance(MINUTE_MS);
    expect(runs.map(({ redelivered }) => redelivered)).toEqual([false, ...Array(5).fill(true)]);
    expect(new Set(runs.map(({ originId }) => originId)).size).toBe(1);
    await mesh.crash();
    expect(await alarm.plan("list")).toEqual([]);
    const letters = mesh.deadLetters.list();
    expect(letters).toMatchObject([
      { target: "alarm:a", reason: "refused", message: ["alarm:a", "ring", "bill"], durable: true },
    ]);
    outside.call = () => {};
    expect(await mesh.deadLetters.replay(letters[0].id)).toBe(true);
    await mesh.crash();
    expect([await alarm.read(), mesh.deadLetters.list()]).toEqual([1, []]);
  });

  test.each(["crash", "crashWorker"])(
    "keeps its id through %s, and each period has its own",
    async (fault) => {
      const { mesh, alarm, runs, outside } = await start();
      outside.call = (ctx) => ctx.sleep(100);
      await alarm.plan("every", 1000, "ring");
      await mesh.advance(1050);
      await mesh[fault]();
      await mesh.advance(1500);
      const [first, again, second] = runs;
      expect(runs.map(({ redelivered }) => redelivered)).toEqual([false, true, false]);
      expect(again.originId).toBe(first.originId);
      expect(second.originId).not.toBe(first.originId);
    },
  );

  test("is listed and cancelled after its action was renamed", async () => {
    const { mesh, alarm, actions, kindOf } = await start();
    await alarm.plan("every", HOUR_MS, "ring", "hourly");
    const { ring, ...others } = actions;
    await mesh.redeploy({ kinds: { alarm: kindOf({ ...others, chime: ring }) } });
    expect(await alarm.plan("list")).toMatchObject([{ action: "ring", args: ["hourly"] }]);
    expect(await alarm.plan("cancel", "ring")).toBe(1);
    await expect(alarm.plan("cancel", "rnig")).rejects.toMatchObject({
      code: "MESH_UNKNOWN_ACTION",
    });
  });
});

test("dead letters are replayed by a filter: in order, and once even if they die again", async () => {
  const { mesh, runs, outside } = await start();
  const labels = Array.from({ length: 600 }, (_, i) => i);
  const alarm = mesh.get("alarm", "a", { oneWay: true });
  outside.call = () => Promise.reject(new Error("down"));
  await Promise.all(labels.map((label) => alarm.ring(label)));
  await mesh.get("alarm", "other", { oneWay: true }).ring("other");
  await mesh.settle();
  const replay = async () => {
    runs.length = 0;
    const counts = await mesh.deadLetters.replayAll({ target: "alarm:a" });
    await mesh.settle();
    expect(counts).toEqual({ replayed: 600, remaining: 0 });
    expect(runs.map(({ label }) => label)).toEqual(labels);
  };
  await replay();
  await mesh.crash();
  outside.call = () => {};
  await replay();
  await expect(mesh.deadLetters.replayAll({ taget: "alarm:a" })).rejects.toThrow(/taget/);
  await mesh.crash();
  expect(await mesh.get("alarm", "a").read()).toBe(600);
  expect(mesh.deadLetters.list()).toMatchObject([{ target: "alarm:other" }]);
});

describe.each([
  ["an active", Number.POSITIVE_INFINITY],
  ["an unloaded", 100],
])("for %s agent", (_, idleMs) => {
  test.each([20_000, -20_000, 25 * MINUTE_MS, -3 * HOUR_MS])(
    "dates follow a step of %d ms, and delays do not",
    async (stepMs) => {
      const { mesh, alarm, runs } = await start({ idleMs });
      const sinceMs = mesh.nowMs;
      await alarm.plan("after", 40 * MINUTE_MS, "ring", "after");
      await alarm.plan("at", sinceMs + 30 * MINUTE_MS, "ring", "at");
      await mesh.get("alarm", "b").plan("after", 10 * MINUTE_MS, "ring", "alone");
      await mesh.get("alarm", "c").plan("every", 50 * MINUTE_MS, "ring", "every");
      await mesh.get("alarm", "d").plan("cron", "55 0 * * *", "ring", { args: ["cron"] });
      await mesh.advance(MINUTE_MS);
      mesh.stepWallClock(stepMs);
      await mesh.advance(60 * MINUTE_MS - Math.min(0, stepMs));
      const minutes = runs.map(({ label, nowMs, wallMs }) => {
        const atMs = label === "after" || label === "alone" ? nowMs : wallMs;
        return `${label} ${((atMs - sinceMs) / MINUTE_MS).toFixed(2)}`;
      });
      const expected = ["after 40.00", "alone 10.00", "at 30.00", "cron 55.00", "every 50.00"];
      expect(minutes.sort()).toEqual(expected);
    },
  );

  test("what a sleep has made overdue runs once, within a heartbeat", async () => {
    const { mesh, alarm, runs } = await start({ idleMs });
    await alarm.plan("every", HOUR_MS, "ring", "every");
    await alarm.plan("after", HOUR_MS, "ring", "after");
    await mesh.advance(MINUTE_MS);
    mesh.stepWallClock(10 * HOUR_MS);
    await mesh.advance(5100);
    expect(runs.map(({ label }) => label)).toEqual(["every"]);
  });
});

describe("cron", () => {
  test.each([
    ["30 2 * * *", "2030-03-29T12:00Z", 72, ["30T01:30", "31T01:00", "01T00:30"]],
    ["30 2 * * *", "2030-10-25T12:00Z", 72, ["26T00:30", "27T00:30", "28T01:30"]],
    ["30 2,14 * * *", "2030-03-30T22:00Z", 18, ["31T01:00", "31T12:30"]],
    ["30 2,14 * * *", "2030-10-26T22:00Z", 18, ["27T00:30", "27T13:30"]],
    ["*/30 2 * * *", "2030-03-30T22:00Z", 18, ["31T01:00"]],
    ["*/30 2 * * *", "2030-10-26T22:00Z", 18, ["27T00:00", "27T00:30"]],
    ["0 0 */2 * * *", "2030-10-26T23:30Z", 4, ["27T00:00", "27T03:00"]],
    ["0 0-23 * * *", "2030-10-26T23:30Z", 3, ["27T00:00", "27T01:00", "27T02:00"]],
    ["0 * * * *", "2030-10-26T23:30Z", 3, ["27T00:00", "27T01:00", "27T02:00"]],
  ])("%s in Berlin from %s", async (expression, from, hours, expected) => {
    const { mesh, alarm, runs } = await start({ startMs: Date.parse(from) });
    const plan = () => alarm.plan("cron", expression, "ring", { timeZone: "Europe/Berlin" });
    expect(await plan()).toBe(await plan());
    await mesh.redeploy();
    await mesh.advance(hours * HOUR_MS);
    expect(runs.map(({ wallMs }) => new Date(wallMs).toISOString().slice(8, 16))).toEqual(expected);
    expect(await alarm.plan("list")).toMatchObject([
      { cron: expression, timeZone: "Europe/Berlin" },
    ]);
  });

  test.each([
    ["a call", () => Promise.reject(new Error("down"))],
    ["a run", (ctx) => ctx.step("bill", () => Promise.reject(new Error("down")))],
  ])("%s that fails is a dead letter, and the next time is kept", async (_, call) => {
    const { mesh, alarm, runs, outside } = await start({
      startMs: Date.parse("2030-01-01T00:30Z"),
    });
    outside.call = call;
    await alarm.plan("cron", "0 * * * *", "ring", { args: ["bill"] });
    await mesh.advance(HOUR_MS);
    outside.call = (ctx) => ctx.step("bill", () => {});
    await mesh.advance(HOUR_MS);
    await mesh.crash();
    expect([runs.length, await alarm.read()]).toEqual([2, 1]);
    expect(await mesh.deadLetters.replayAll()).toMatchObject({ replayed: 1 });
    await mesh.advance(HOUR_MS);
    expect([runs.length, await alarm.read(), mesh.deadLetters.list()]).toEqual([4, 3, []]);
  });

  test("names what is wrong", async () => {
    const { alarm } = await start();
    for (const [expression, options, message] of [
      ["* * *", {}, /expression: expected a cron expression/],
      ["2031-01-01T00:00:00", {}, /expression: expected a cron expression/],
      ["0 0 30 2 *", {}, /matches a future date/],
      ["@daily", { timeZone: "Mars" }, /timeZone: expected an IANA name/],
      ["@daily", { timezone: "UTC" }, /did you mean "timeZone"/],
    ])
      await expect(alarm.plan("cron", expression, "ring", options)).rejects.toThrow(message);
    expect(await alarm.plan("list")).toEqual([]);
  });
});
