// `mesh.every` ticks all active agents of a kind.
import { expect, test } from "vitest";
import { createMesh, defineKind } from "../../dist/index.js";
import { testMesh } from "../../dist/testing/index.js";

/** Three units, whose `move` notes its time and takes as long as `workMs` says. */
async function units(workMs = (_key: string) => 0, options = {}) {
  const moves: Record<string, number[]> = {};
  const note = (ctx) => {
    moves[ctx.key] ??= [];
    return moves[ctx.key].push(Math.round(ctx.clock.nowMs() - startMs));
  };
  const unit = defineKind({
    state: () => ({ x: 0 }),
    actions: {
      x: (ctx) => ctx.state.x,
      async move(ctx, step = { by: 1 }) {
        note(ctx);
        ctx.state.x += step.by;
        if (workMs(ctx.key) > 0) await ctx.sleep(workMs(ctx.key));
        return ctx.state.x;
      },
      aim: { prepare: (ctx) => ctx.sleep(600), act: note },
      jam() {
        throw new Error("jammed");
      },
      *trail() {},
    },
  });
  const mesh = await testMesh({ kinds: { unit }, log: "silent", ...options });
  for (const key of "abc") await mesh.get("unit", key).x();
  const startMs = mesh.nowMs;
  return Object.assign([mesh, moves], { [Symbol.asyncDispose]: () => mesh.stop() });
}

function expectOnGrid(times: number[], periodMs: number, count: number) {
  expect(times).toHaveLength(count);
  for (const [at, ms] of times.entries())
    expect(Math.abs(ms - (at + 1) * periodMs)).toBeLessThanOrEqual(2);
}

test("ticks do not drift, whatever the actions and the wall clock do", async () => {
  await using own = await units(() => 10);
  const [mesh, moves] = own;
  const results = [];
  const onTick = ({ coverage, values }, tick) => results.push([tick, coverage, values.get("a")]);
  const step = { by: 2 };
  const ticker = mesh.every("unit", 1000 / 30, { onTick }).move(step);
  step.by = 0;
  for (const stepMs of [-20_000, 50_000]) {
    await mesh.advance(2490);
    mesh.stepWallClock(stepMs);
  }
  await mesh.advance(25);
  await ticker.stop();
  for (const key of "abc") expectOnGrid(moves[key], 1000 / 30, 150);
  expect([ticker.ticks, ticker.overruns]).toEqual([150, 0]);
  expect(results).toEqual(moves.a.map((_, at) => [at + 1, 1, 2 * (at + 1)]));
});

test("an agent that becomes active joins, also after ticks without any", async () => {
  const late = defineKind({ state: () => ({ n: 0 }), actions: { add: (ctx) => ++ctx.state.n } });
  await using mesh = await testMesh({ kinds: { late }, log: "silent" });
  await using _ticker = mesh.every("late", 100).add();
  await mesh.advance(320);
  await mesh.get("late", "a").add();
  await mesh.advance(300);
  expect(await mesh.get("late", "a").add()).toBe(5);
});

test("a slow agent misses ticks instead of collecting them, and the others miss none", async () => {
  let slowMs = 230;
  await using own = await units((key) => (key === "a" ? slowMs : 0));
  const [mesh, moves] = own;
  const [overruns, outcomes] = [[], {}];
  const ticker = mesh
    .every("unit", 100, {
      onOverrun: (overrun) => overruns.push(overrun),
      onTick: (result, tick) => Object.assign(outcomes, { [tick]: result.outcomes.get("a") }),
    })
    .move();
  await mesh.advance(650);
  slowMs = 0;
  await mesh.advance(370);
  expectOnGrid(moves.b, 100, 10);
  expect(moves.a.map((ms) => Math.round(ms / 100))).toEqual([1, 4, 7, 8, 9, 10]);
  expect(overruns).toEqual([2, 3, 5, 6].map((tick) => ({ tick, ticks: 1, keys: ["a"] })));
  expect(outcomes[2]).toEqual({ status: "skipped", reason: "overrun" });
  expect(outcomes[1].status).toBe("ready");
  expect(ticker.overruns).toBe(4);
});

test("without callbacks, overruns and failed actions are logged, and not for every tick", async () => {
  await using own = await units(() => 250, { log: "warn" });
  const [mesh] = own;
  mesh.every("unit", 100).move();
  await mesh.advance(2000);
  await using failing = await units(undefined, { log: "warn" });
  failing[0].every("unit", 100).jam();
  await failing[0].advance(2000);
  const lines = (of, text) => of.logs().filter((line) => JSON.stringify(line).includes(text));
  expect(lines(mesh, "overrun")).toHaveLength(1);
  expect(lines(failing[0], "jammed")).toHaveLength(1);
});

test("an action is prepared before each tick", async () => {
  await using own = await units();
  const [mesh, moves] = own;
  mesh.every("unit", 1000).aim();
  await mesh.advance(8050);
  expectOnGrid(moves.a, 1000, 8);
});

test.each(["stop", "signal", "mesh"])("no action runs after a stop by %s", async (how) => {
  await using own = await units();
  const [mesh, moves] = own;
  const abort = new AbortController();
  const ticker = mesh.every("unit", 100, { signal: abort.signal }).move();
  // The third tick has been sent by then.
  await mesh.advance(280);
  if (how === "stop") await ticker.stop();
  if (how === "signal") abort.abort();
  await (how === "mesh" ? mesh.stop() : mesh.advance(1000));
  expect(ticker.isStopped).toBe(true);
  expectOnGrid(moves.a, 100, 2);
});

test("stop waits for a running tick, and a callback that throws ends nothing", async () => {
  await using own = await units(() => 40);
  const [mesh] = own;
  const ticker = mesh.every("unit", 100, { onTick: () => Promise.reject(new Error("no")) }).move();
  await mesh.advance(310);
  await ticker.stop();
  expect(ticker.ticks).toBe(3);
  expect(await mesh.get("unit", "a").x()).toBe(3);
});

test("ticks continue after a worker's death, and none is committed twice", async () => {
  await using own = await units();
  const [mesh] = own;
  let ready = 0;
  const onTick = ({ values }) => (ready += Number(values.has("a")));
  const ticker = mesh.every("unit", 100, { onTick }).move();
  await mesh.advance(280);
  await mesh.crashWorker("unit:a");
  await mesh.advance(2000);
  await ticker.stop();
  expect(ready).toBeGreaterThan(15);
  expect(await mesh.get("unit", "a").x()).toBe(ready);
});

test("wrong input is refused at once", async () => {
  await using own = await units();
  const [mesh] = own;
  for (const period of [0, Number.NaN, "100", undefined])
    expect(() => mesh.every("unit", period)).toThrow(/periodMs.*from 1 to/);
  expect(() => mesh.every("units", 100)).toThrow(/unit/);
  expect(() => mesh.every("unit", 100, { at: "in 1s" })).toThrow(/one of quorum/);
  expect(() => mesh.every("unit", 100, { quorum: 2 })).toThrow(/quorum/);
  expect(() => mesh.every("unit", 100, { onTick: 1 })).toThrow(/onTick.*a function/);
  expect(() => mesh.every("unit", 100).trail()).toThrow(/trail/);
  expect(() => mesh.every("unit", 100).move(() => 1)).toThrow(/function/);
  await mesh.stop();
  expect(() => mesh.every("unit", 100).move()).toThrow(/stop/);
});

test("ticks fail while the mesh is frozen, and go on afterwards", async () => {
  await using own = await units();
  const [mesh, moves] = own;
  const errors = [];
  mesh.every("unit", 100, { onError: ({ code }, tick) => errors.push([tick, code]) }).move();
  await mesh.advance(220);
  await mesh.freeze();
  await mesh.advance(300);
  await mesh.thaw();
  await mesh.advance(200);
  expect(errors).toEqual([3, 4, 5].map((tick) => [tick, "MESH_FROZEN"]));
  expect(moves.a.map((ms) => Math.round(ms / 100))).toEqual([1, 2, 6, 7]);
});

test("after the main thread was blocked, the missed ticks are reported and not made up for", async () => {
  const kinds = new URL("../agents/group-kinds.mjs", import.meta.url);
  await using mesh = await createMesh({ kinds, workers: 1, log: "silent" });
  const overruns = [];
  const first = await new Promise((resolve) => {
    const onTick = (_result, tick) => resolve(tick);
    mesh.every("lamp", 20, { onTick, onOverrun: (overrun) => overruns.push(overrun) }).read();
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 205);
  });
  expect(first).toBeGreaterThanOrEqual(10);
  expect(overruns[0]).toEqual({ tick: 1, ticks: first - 1, keys: undefined });
});
