// A row may be in memory in a run's first attempt, and only in the store in its replay.
import { expect, test, vi } from "vitest";
import { table } from "../../dist/index.js";
import { turnOfEventLoop } from "../../platform/scheduler.ts";
import { start } from "../support/runs.ts";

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
  async "a read and a sleep inside a repeated step"(ctx, step) {
    await step("outer", async () => {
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
};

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
  await oneWay.work();
  await mesh.advance(30_000);
  await mesh.crash();
  await mesh.advance(120_000);
  expect(attempts.length).toBeGreaterThan(1);
  expect(attempts).toEqual(attempts.map(() => attempts[0]));
});
