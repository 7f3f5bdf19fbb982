// A run has the same outcome, errors, dates and schedule whether or not it was replayed.
import { describe, expect, test } from "vitest";
import { defineKind } from "../../dist/index.js";
import { account, down, start, tool } from "../support/runs.ts";

const HOUR_MS = 3_600_000;
const DAY_MS = 24 * HOUR_MS;

describe("a child without effects", () => {
  test.each([
    ["returns", "over"],
    ["throws", "down"],
  ])("that sleeps and %s gives its outcome to a replayed parent", async (ending, expected) => {
    const grace = defineKind({
      state: () => ({}),
      actions: { wait: (ctx) => ctx.sleep(45_000).then(ending === "throws" ? down : () => "over") },
    });
    const work = async (ctx) => {
      const child = ctx.get(grace, "g").wait();
      // The second sleep stores that the child is stored, but nothing stores the child's outcome.
      const storing = ctx.sleep(35_000).then(() => ctx.sleep(20_000));
      return (await Promise.all([child.catch(({ message }) => message), storing]))[0];
    };
    const { mesh, job, oneWay } = await start(work, { kinds: { grace } });
    await oneWay.work();
    await mesh.advance(46_000);
    await mesh.crash();
    await mesh.advance(10_000);
    expect(await job.result()).toBe(expected);
  });
});

test.each(["directly", "inside a step"])(
  "a cancellation at any moment of a replay rejects a child awaited %s with MESH_CANCELLED",
  async (way) => {
    const hotel = defineKind({ state: () => ({}), actions: { book: (ctx) => ctx.sleep(DAY_MS) } });
    const work = (ctx, step) => {
      const book = () => ctx.get(hotel, ctx.key).book();
      return (way === "directly" ? book() : step("book", book)).catch(({ code }) => code);
    };
    const { mesh } = await start(work, { kinds: { hotel } });
    const keys = Array.from({ length: 24 }, (_, i) => `k${i}`);
    for (const key of keys) await mesh.get("job", key, { oneWay: true }).work();
    await mesh.advance(HOUR_MS);
    const outcomes = [];
    for (const [i, key] of keys.entries()) {
      void mesh.get("job", key, { oneWay: true }).peek();
      await mesh.advance(i / 4);
      outcomes.push(await mesh.get("job", key).cancel());
    }
    expect(new Set(outcomes)).toEqual(new Set(["MESH_CANCELLED"]));
  },
);

describe("ctx.now()", () => {
  test("is the same in every replay, and advances with each outcome", async () => {
    const attempts = [];
    const { mesh, oneWay } = await start(async (ctx, step) => {
      const dates = [ctx.now()];
      attempts.push(dates);
      for (const _ of [1, 2]) {
        await ctx.sleep(new Date(ctx.now() + DAY_MS));
        dates.push(ctx.now());
        await step("note");
      }
    });
    const startMs = mesh.nowMs;
    await oneWay.work();
    await mesh.advance(HOUR_MS);
    await mesh.crash();
    await mesh.advance(3 * DAY_MS);
    const last = attempts.at(-1);
    expect(last.map((ms) => Math.round((ms - startMs) / HOUR_MS))).toEqual([0, 24, 48]);
    expect(attempts.length).toBeGreaterThan(2);
    for (const dates of attempts) expect(dates).toEqual(last.slice(0, dates.length));
  });

  test("is read again by a retry, unless an effect has followed it", async () => {
    const attempts = [];
    const { mesh, get } = await start(async (ctx, step) => {
      const before = ctx.now();
      await step("charge");
      if (attempts.push([before, ctx.now()]) === 1) await down();
    });
    await expect(get({ idempotencyKey: "k" }).work()).rejects.toThrow("down");
    await mesh.advance(HOUR_MS);
    await get({ idempotencyKey: "k" }).work();
    const [first, second] = attempts;
    expect(second.map((ms, i) => Math.round((ms - first[i]) / HOUR_MS))).toEqual([0, 1]);
  });

  test("a sleep until an invalid date is refused", async () => {
    const { job } = await start((ctx) => ctx.sleep(new Date("soon")));
    await expect(job.work()).rejects.toThrow("a valid Date");
  });
});

describe("a sleep does not move", () => {
  const plans = {
    after: (ctx) => ctx.schedule.after(14 * DAY_MS, "peek"),
    every: (ctx) => ctx.schedule.every(14 * DAY_MS, "peek"),
    "after, in a tool": (ctx) => tool(ctx, "plan", () => ctx.schedule.after(14 * DAY_MS, "peek")),
  };

  test.each(Object.keys(plans))("a call scheduled with %s", async (name) => {
    const actions = { dueMs: (ctx) => ctx.schedule.list()[0].dueMs };
    const work = async (ctx) => {
      await plans[name](ctx);
      await ctx.sleep(3 * DAY_MS);
    };
    const { mesh, job, oneWay } = await start(work, { definition: { actions } });
    const startMs = mesh.nowMs;
    await oneWay.work();
    await mesh.advance(DAY_MS);
    await mesh.crash();
    await mesh.advance(3 * DAY_MS);
    expect(Math.round(((await job.dueMs()) - startMs) / HOUR_MS)).toBe(14 * 24);
  });
});

test("a run can be cancelled after it has failed while a read was open", async () => {
  let isBroken = true;
  const { mesh, job, oneWay, runs } = await start(async (ctx, step) => {
    await step("first");
    const balance = ctx.get(account, "b").balance();
    await Promise.all([balance.catch(() => {}), isBroken && down()]);
    return balance.catch(({ code }) => code);
  });
  await oneWay.work();
  await mesh.advance(10);
  const [{ agent, id, failures }] = await runs();
  expect(failures).toBeGreaterThan(0);
  isBroken = false;
  await mesh.named.runs.cancel(agent, id);
  await mesh.advance(HOUR_MS);
  expect([await job.result(), await runs()]).toEqual(["MESH_CANCELLED", []]);
});

test("each cancellation by an operator interrupts an open run once more, also across a crash", async () => {
  const { mesh, job, oneWay, log, runs } = await start(async (ctx, step) => {
    for (const round of [1, 2, 3]) await ctx.sleep(DAY_MS).catch(() => step(`caught ${round}`));
    return "ended";
  });
  await oneWay.work();
  await mesh.advance(HOUR_MS);
  const [{ agent, id }] = await runs();
  for (const round of [1, 2, 3]) {
    await mesh.named.runs.cancel(agent, id);
    await mesh.advance(1000);
    await mesh.crash();
    await mesh.advance(1000);
    expect(log).toHaveLength(round);
  }
  expect([await job.result(), await runs()]).toEqual(["ended", []]);
});
