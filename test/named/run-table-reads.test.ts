// A row may be in memory in a run's first attempt, and only in the store in its replay.
import { expect, test, vi } from "vitest";
import { turnOfEventLoop } from "../../base/platform/scheduler.ts";
import { table } from "../../dist/index.js";
import { start, tool } from "../support/runs.ts";

const definition = { tables: { stock: table() }, idleMs: 1000 };

/** The order in which two branches end. The first reads a table, and the second begins later. */
async function branches(ctx, step) {
  const ended = [];
  async function pay() {
    await step("pay");
    await ctx.tables.stock.get(1);
    await ctx.tables.stock.list();
    ended.push(`paid at ${ctx.now()}`);
  }
  await Promise.all([pay(), ctx.sleep(1500).then(() => ended.push("too late"))]);
  return ended;
}

const FLOWS = {
  "a read and a sleep": branches,
  async "a read and a sleep inside a tool"(ctx, step) {
    await tool(ctx, "outer", async () => {
      ctx.state.ended = await branches(ctx, step);
    });
    return ctx.state.ended;
  },
  async "a stored row and a written one"({ tables: { stock } }) {
    const ended = [];
    stock.set(2, "written");
    await Promise.all([1, 2].map((key) => stock.get(key).then(() => ended.push(key))));
    return ended;
  },
  async "two branches that update a row"(ctx) {
    return [await UPDATES["a later branch sees an earlier one's write"][0](ctx.tables.stock)];
  },
};

/** Each program, and its result if the row 1 had the value 10. */
const UPDATES = {
  "a later branch sees an earlier one's write": [
    async (rows) => {
      const add = async (n) => {
        for (let i = 0; i < 3 * n; i++) await null;
        rows.set(1, ((await rows.get(1)) ?? 0) + 2 ** n);
      };
      await Promise.all([0, 1, 2].map(add));
      return rows.get(1);
    },
    17,
  ],
  "a read does not see the write after it": [
    async (rows) => {
      const earlier = rows.get(2);
      await null;
      const old = rows.get(1);
      rows.set(1, 99);
      return earlier.then(() => old);
    },
    10,
  ],
  "reads that begin together do not see each other's writes": [
    async (rows) => {
      const [two, one] = [rows.get(2), rows.get(1)];
      rows.set(1, (await two) ?? 0);
      return one;
    },
    10,
  ],
};

test.each(Object.keys(UPDATES))("%s, in memory and in the store", async (name) => {
  const [program, expected] = UPDATES[name];
  const actions = { fill: (ctx) => ctx.tables.stock.set(1, 10) };
  const { mesh, job } = await start((ctx) => program(ctx.tables.stock), {
    definition: { ...definition, actions },
  });
  for (const idleMs of [0, 10_000]) {
    await job.fill();
    await mesh.advance(idleMs);
    if (idleMs > 0) await mesh.redeploy();
    expect(await job.work()).toBe(expected);
  }
});

test.each(Object.keys(FLOWS))("%s end in the same order in a replay", async (name) => {
  const attempts = [];
  async function work(ctx, step) {
    attempts.push([...(await FLOWS[name](ctx, step))]);
    await step("tell");
    await ctx.sleep(60_000);
  }
  const { mesh, oneWay } = await start(work, { definition });
  const { store } = mesh.named;
  const rows = store.rows.bind(store);
  // The simulated store answers at once, which no real one does.
  vi.spyOn(store, "rows").mockImplementation((...args) =>
    turnOfEventLoop().then(() => rows(...args)),
  );
  // Virtual time does not wait for the event loop.
  const attemptsAfter = (ms) => mesh.advance(ms).then(() => attempts.length);
  await oneWay.work();
  await expect.poll(() => attemptsAfter(100)).toBeGreaterThan(0);
  await mesh.advance(30_000);
  await mesh.crash();
  await expect.poll(() => attemptsAfter(120_000)).toBeGreaterThan(1);
  expect(attempts).toEqual(attempts.map(() => attempts[0]));
});
