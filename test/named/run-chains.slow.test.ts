// Chains of runs that await each other, among far more agents than may be active.
import { expect, onTestFinished, test } from "vitest";
import { defineKind } from "../../dist/index.js";
import { testMesh } from "../../dist/testing/index.js";

const HOUR_MS = 3_600_000;
const CHAINS = 80;

/** Begins chains of `depth` calls, whose last agents sleep. `onStep` is called in each agent's first step. */
async function beginChains(depth, onStep = () => {}, sleepMs = HOUR_MS) {
  const ended = [];
  const job = defineKind({
    state: () => ({ notes: [] }),
    actions: {
      async work(ctx, left) {
        await ctx.step("begin", onStep);
        const wait = left > 0 ? ctx.get("job", `${ctx.key}c`).work(left - 1) : ctx.sleep(sleepMs);
        const outcome = await wait.then(
          (inner) => inner ?? "slept",
          (error) => error.code,
        );
        if (left === depth) await ctx.step("end", () => ended.push(outcome));
        return outcome;
      },
      note: (ctx, text) => void ctx.state.notes.push(text),
      notes: (ctx) => ctx.state.notes,
      cancel: { interrupts: true, run: () => {} },
    },
  });
  const mesh = await testMesh({ kinds: { job }, maxActive: 16, log: "silent", realWaitMs: 1 });
  onTestFinished(() => mesh.stop());
  const each = (call) =>
    Promise.all(
      Array.from({ length: CHAINS }, (_, i) => call(mesh.get("job", `j${i}`, { oneWay: true }))),
    );
  await each((agent) => agent.work(depth));
  return { mesh, ended, each };
}

const allSlept = Array(CHAINS).fill("slept");

test.each([1, 2, 5])("chains of %i calls all begin, and all end", async (depth) => {
  let steps = 0;
  const { mesh, ended } = await beginChains(depth, () => ++steps);
  await mesh.advance(2 * HOUR_MS);
  expect([ended, steps]).toEqual([allSlept, CHAINS * (depth + 1)]);
  expect(await mesh.deadLetters.list()).toEqual([]);
});

test.each([2, 5])("chains of %i calls can all be cancelled at once", async (depth) => {
  const { mesh, ended, each } = await beginChains(depth);
  await mesh.advance(600_000);
  await each((agent) => agent.cancel());
  await mesh.advance(600_000);
  expect(ended).toEqual(Array(CHAINS).fill("MESH_CANCELLED"));
});

test.each([41, 120])("chains end after a crash at their step %i", async (crashAt) => {
  let steps = 0;
  const { mesh, ended } = await beginChains(2, () => ++steps);
  for (let i = 0; steps < crashAt && i < 100_000; i++) await mesh.advance(1);
  await mesh.crash();
  await mesh.advance(2 * HOUR_MS);
  expect(ended).toEqual(allSlept);
});

test("calls behind a run that gives up its row run once, and in order", async () => {
  const { mesh, ended, each } = await beginChains(5, undefined, 10);
  for (const text of ["a", "b", "c"]) {
    await each((agent) => agent.note(text));
    await mesh.advance(400);
  }
  await mesh.advance(2 * HOUR_MS);
  expect(ended).toEqual(allSlept);
  for (let i = 0; i < CHAINS; i++)
    expect(await mesh.get("job", `j${i}`).notes()).toEqual(["a", "b", "c"]);
});

test.each([
  ["timeout", "suspended"],
  ["cancellation", "suspended"],
  ["timeout", "loaded"],
  ["cancellation", "loaded"],
])("a child that found no room never begins after the %s of its %s parent", async (end, parent) => {
  const log = [];
  const hog = defineKind({
    state: () => ({}),
    actions: {
      // Steps are not suspended, so these hold every row that a call from a run could get.
      hold: (ctx, left) =>
        ctx.step("hold", () =>
          left === 0
            ? ctx.sleep(20_000)
            : Promise.all(
                [0, 1, 2, 3, 4, 5, 6, 7].map((i) =>
                  ctx.get("hog", `${ctx.key}.${i}`, { timeoutMs: HOUR_MS }).hold(left - 1),
                ),
              ),
        ),
    },
  });
  const account = defineKind({
    state: () => ({}),
    actions: { charge: () => log.push("charged") },
  });
  const order = defineKind({
    state: () => ({}),
    actions: {
      async pay(ctx) {
        await ctx.step("wait", () => ctx.sleep(2000));
        const options = end === "timeout" ? { timeoutMs: 4000 } : {};
        const charge = () => ctx.get("account", "a", options).charge();
        const charged = parent === "loaded" ? ctx.step("charge", charge) : charge();
        await charged.catch((error) => log.push(error.code));
      },
      cancel: { interrupts: true, run: () => {} },
    },
  });
  await using mesh = await testMesh({
    kinds: { hog, account, order },
    maxActive: 16,
    log: "silent",
    realWaitMs: 1,
  });
  await mesh.get("order", "o", { oneWay: true }).pay();
  await mesh.advance(100);
  await mesh.get("hog", "h", { oneWay: true }).hold(2);
  await mesh.advance(5000);
  if (end === "cancellation") await mesh.get("order", "o", { oneWay: true }).cancel();
  const errors = [end === "timeout" ? "MESH_TIMEOUT" : "MESH_CANCELLED"];
  // Its request about the child does not wait for the other agents' rows.
  await mesh.advance(2000);
  if (parent === "loaded") expect(log).toEqual(errors);
  await mesh.advance(HOUR_MS);
  expect(log).toEqual(errors);
});

test("agents that must stay loaded may use all rows of a small sector but one", async () => {
  const feed = defineKind({
    state: () => ({}),
    actions: {
      async *lines() {
        for (;;) yield "line";
      },
    },
  });
  await using mesh = await testMesh({
    kinds: { feed },
    maxActive: 16,
    log: "silent",
    realWaitMs: 1,
  });
  const rows = 2 * 23;
  let opened = 0;
  for (let i = 0; i < 70; i++) {
    mesh
      .get("feed", `f${i}`)
      .lines()
      [Symbol.asyncIterator]()
      .next()
      .then(
        () => opened++,
        () => {},
      );
    await mesh.advance(20);
  }
  expect(opened).toBe(rows - 2);
});

const LOGS = {
  timeout: ["MESH_TIMEOUT"],
  cancellation: ["MESH_CANCELLED"],
  refusal: ["charged", "DECLINED"],
  "step timeout": ["MESH_STEP_TIMEOUT"],
};
// The parent calls at 2,000 ms, and is suspended at least 250 ms later.
const DEATHS = Object.keys(LOGS).flatMap((end) => [2010, 5000].map((deathMs) => [end, deathMs]));
// Room returns at 40,100 ms, before the replayed step times out again.
DEATHS.push(["step timeout", 39_500]);

test.each(DEATHS)(
  "a call stays withdrawn: %s, and a worker's death at %i ms",
  async (end, deathMs) => {
    const log = [];
    const hog = defineKind({
      state: () => ({}),
      actions: {
        hold: (ctx) => ctx.step("hold", () => ctx.sleep(20_000)),
        // These calls are awaited too, and come first, so they get the row that the parent gives up.
        fill: (ctx) =>
          ctx.step("fill", () =>
            Promise.all(
              Array.from({ length: 12 }, (_, i) =>
                ctx.get("hog", `h${i}`, { timeoutMs: HOUR_MS }).hold(),
              ),
            ),
          ),
      },
    });
    const account = defineKind({
      state: () => ({}),
      actions: {
        charge() {
          log.push("charged");
          if (end === "refusal") throw Object.assign(new Error("declined"), { code: "DECLINED" });
        },
      },
    });
    const order = defineKind({
      state: () => ({}),
      actions: {
        async pay(ctx) {
          await ctx.step("wait", () => ctx.sleep(2000));
          const charge = () =>
            ctx.get("account", "a", end === "timeout" ? { timeoutMs: 4000 } : {}).charge();
          const charged =
            end === "step timeout" ? ctx.step("charge", charge, { timeoutMs: 1500 }) : charge();
          await charged.catch((error) => log.push(error.code));
        },
        cancel: { interrupts: true, run: () => {} },
      },
    });
    await using mesh = await testMesh({
      kinds: { hog, account, order },
      maxActive: 8,
      log: "silent",
      realWaitMs: 1,
    });
    await mesh.get("order", "o", { oneWay: true }).pay();
    await mesh.advance(100);
    await mesh.get("hog", "all", { oneWay: true }).fill();
    await mesh.advance(deathMs - 100);
    await mesh.crashWorker();
    await mesh.advance(3000);
    if (end === "cancellation") await mesh.get("order", "o", { oneWay: true }).cancel();
    await mesh.advance(HOUR_MS);
    expect(log).toEqual(LOGS[end]);
  },
);

/** Opens `streams` streams, whose agents keep their rows, and begins `chains` one-way chains of `depth` agents at once. */
async function beginBurst({ maxActive, streams, chains, depth }) {
  const seen = { begun: 0, leaves: 0, outcomes: new Map() };
  const feed = defineKind({
    state: () => ({}),
    actions: {
      async *lines() {
        for (;;) yield "line";
      },
    },
  });
  const link = defineKind({
    state: () => ({}),
    actions: {
      async go(ctx, left) {
        seen.begun++;
        if (left === 1) {
          seen.leaves++;
          return "ended";
        }
        const outcome = await ctx
          .get("link", `${ctx.key}/`)
          .go(left - 1)
          .catch((error) => error.code);
        if (left === depth) seen.outcomes.set(ctx.key, outcome);
        return outcome;
      },
    },
  });
  const mesh = await testMesh({ kinds: { feed, link }, maxActive, log: "silent", realWaitMs: 1 });
  onTestFinished(() => mesh.stop());
  for (let i = 0; i < streams; i++) {
    const lines = mesh.get("feed", `f${i}`, { streamIdleMs: HOUR_MS }).lines();
    await lines[Symbol.asyncIterator]().next();
  }
  const begin = (_, i) => mesh.get("link", `c${i}`, { oneWay: true }).go(depth);
  await Promise.all(Array.from({ length: chains }, begin));
  for (let s = 0; s < 90 && seen.outcomes.size < chains; s++) await mesh.advance(1000);
  return { mesh, ...seen, outcomes: [...seen.outcomes.values()] };
}

test.each([
  { maxActive: 12, streams: 0, chains: 100, depth: 4 },
  { maxActive: 8, streams: 4, chains: 50, depth: 2 },
  // A chain is longer than the rows that are left.
  { maxActive: 8, streams: 4, chains: 10, depth: 6 },
  // One of the four sectors has three rows left.
  { maxActive: 32, streams: 64, chains: 200, depth: 4 },
])("a burst of chains ends with few replays: %o", async (burst) => {
  const { mesh, begun, leaves, outcomes } = await beginBurst(burst);
  expect(outcomes).toEqual(Array(burst.chains).fill("ended"));
  expect(leaves).toBe(burst.chains);
  expect(begun).toBeLessThan(3 * burst.chains * burst.depth);
  expect(await mesh.deadLetters.list()).toEqual([]);
});

test("a call times out if its agent could only have the row of its caller", async () => {
  const { outcomes } = await beginBurst({ maxActive: 8, streams: 7, chains: 1, depth: 2 });
  expect(outcomes).toEqual(["MESH_TIMEOUT"]);
});
