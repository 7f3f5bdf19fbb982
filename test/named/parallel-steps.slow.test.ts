// Of several concurrent steps and tools, exactly the one that has changed the state counts as changing, by whatever reference.
import { expect, test } from "vitest";
import { seededRandom } from "../../base/platform/clock.ts";
import { Deferred } from "../../base/platform/promises.ts";
import { turnOfEventLoop } from "../../base/platform/scheduler.ts";
import { StateCodec } from "../../features/named/state/state-codec.ts";
import { branchesOf, runBranches } from "../support/parallel-steps.ts";
import { start, tool } from "../support/runs.ts";

const definition = { state: () => ({ counts: {}, cart: [] }) };

test("generated steps and tools have the same changes and effects with a crash", async () => {
  const random = seededRandom(Number(process.env.SEED ?? 1));
  const below = (limit) => Math.floor(random.next() * limit);
  const world = { effects: [], unitMs: 2000 };
  const work = async (ctx, _, branches) => {
    await runBranches(ctx, ctx.key, branches, world);
    await ctx.sleep(20_000);
    return { ...ctx.state.counts };
  };
  const plans = Array.from({ length: 60 }, () => branchesOf(below));
  const play = async (crashMs?: number) => {
    const { mesh } = await start(work, { definition });
    for (const [i, plan] of plans.entries())
      void mesh.get("job", `${i}`, { oneWay: true }).work(plan);
    if (crashMs !== undefined) await mesh.advance(crashMs).then(() => mesh.crash());
    await mesh.advance(40_000);
    const counts = await Promise.all(plans.map((_, i) => mesh.get("job", `${i}`).result()));
    return { counts, effects: world.effects.splice(0).sort() };
  };
  const calm = await play();
  expect(calm.counts).not.toContain(undefined);
  for (const crashMs of [3000, 15_000]) expect(await play(crashMs)).toEqual(calm);
});

test.each([
  ["together", 0, 0],
  ["before the other", 0, 100],
  ["after the other", 100, 0],
])("one promise wakes a step and a changing tool, which began %s", async (_, addMs, chargeMs) => {
  const opened = new Deferred<void>();
  const work = async (ctx) => {
    const { cart } = ctx.state;
    const later = async (delayMs, name, then) => {
      if (delayMs > 0) await ctx.sleep(delayMs);
      const run = async () => log.push(name) && then(await opened.promise);
      await (name === "add" ? tool(ctx, name, run) : ctx.step(name, run));
    };
    await Promise.all([
      later(chargeMs, "charge", () => {}),
      later(addMs, "add", () => cart.push("x")),
    ]);
    await ctx.sleep(5000);
    return [...cart];
  };
  const { mesh, job, oneWay, log } = await start(work, { definition });
  await oneWay.work();
  await mesh.advance(500);
  opened.resolve();
  await mesh.advance(500);
  await mesh.crash();
  await mesh.advance(10_000);
  expect([await job.result(), log.sort()]).toEqual([["x"], ["add", "charge"]]);
});

test("busy steps do not compare a large state at each await, and a tool beside them keeps its change", async () => {
  let encodings = 0;
  const work = async (ctx, step) => {
    const { cart, counts } = ctx.state;
    const text = "x".repeat(200_000);
    Object.defineProperty(counts, "text", { enumerable: true, get: () => ++encodings && text });
    const busy = async () => {
      for (let i = 0; i < 5000; i++) await null;
    };
    const add = () =>
      ctx
        .sleep(100)
        .then(busy)
        .then(() => cart.push("x"));
    await Promise.all([step("a", busy), step("b", busy), tool(ctx, "add", add)]);
    await ctx.sleep(5000);
    return [...cart];
  };
  const { mesh, job, oneWay, log } = await start(work, { definition });
  await oneWay.work();
  await mesh.advance(500);
  expect(encodings).toBeLessThan(500);
  await mesh.crash();
  await mesh.advance(10_000);
  expect([await job.result(), log.sort().join()]).toEqual([["x"], "a,b"]);
});

test("a step that reads a long stream does not compare a large state at each chunk", async () => {
  let encodings = 0;
  const work = async (ctx, step) => {
    const text = "x".repeat(200_000);
    Object.defineProperty(ctx.state.counts, "text", {
      enumerable: true,
      get: () => ++encodings && text,
    });
    await step("fetch", async () => {
      for (let chunk = 0; chunk < 500; chunk++) await turnOfEventLoop();
    });
    const inStep = encodings;
    // The codec may read a field several times.
    new StateCodec().encode(ctx.state, "state");
    return inStep / (encodings - inStep);
  };
  const { job } = await start(work, { definition, realWaitMs: 60_000 });
  // Two for each of the 21 chunks that fit into the limit of 4 MiB, and those at the step's ends.
  expect(await job.work()).toBeLessThanOrEqual(2 * 21 + 3);
});

test("a large fan-out starts in slices", async () => {
  let [started, firstSlice] = [0, 0];
  const work = async (ctx) => {
    ctx.state.cart = Array.from({ length: 200 }, (_, id) => ({ id, text: "x".repeat(20) }));
    const run = async () => {
      started++;
      await undefined;
      firstSlice ||= started;
    };
    await Promise.all(ctx.state.cart.map(({ id }) => ctx.step(`${id}`, run)));
  };
  const { mesh, oneWay } = await start(work, { definition });
  await oneWay.work();
  await mesh.advance(1000);
  expect(started).toBe(200);
  expect(firstSlice).toBeLessThan(200);
});
