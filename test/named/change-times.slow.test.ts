// What parallel tools and their action see of each other's changes, in a replay whose I/O takes other times.
import { setImmediate } from "node:timers/promises";
import { expect, test } from "vitest";
import { table } from "../../dist/index.js";
import { down, start, tool } from "../support/runs.ts";

const each = (branch) => Promise.all([1, 2, 3].map((i) => branch(i).catch(String)));
const remind = (ctx) => ctx.schedule.at(Date.UTC(2090, 0), "remind");

/** `io(i)` ends in the order of `i`, and in a replay in the opposite order. */
const PROGRAMS = {
  "a failed tool has taken the last item": (ctx, { step }) =>
    each((i) =>
      tool(ctx, `${i}`, async () => {
        if (++ctx.state.count > 2) return "sold out";
        await step(`book ${i}`);
        return i === 1 ? ctx.sleep(100).then(down) : "booked";
      }),
    ),
  "the action and a failing tool write one audit log"(ctx) {
    const log = (line) => ctx.tables.rows.set(++ctx.state.count, line);
    const work = async (i) => {
      log(`begin ${i}`);
      await ctx.sleep(100 * i);
      return i === 2 ? down() : log(`end ${i}`);
    };
    return each((i) => tool(ctx, `${i}`, () => work(i)).finally(() => log(`after ${i}`)));
  },
  "successful tools draw numbers after their I/O": (ctx, { io }) =>
    each((i) =>
      tool(ctx, `${i}`, () => io(i).then(() => ctx.tables.rows.set(++ctx.state.count, i))),
    ),
  "the first tool schedules a reminder": (ctx, { io }) =>
    each((i) =>
      tool(ctx, `${i}`, async () => {
        await io(i);
        ctx.state.id ??= remind(ctx);
        ctx.state[i] = true;
      }),
    ),
  "each tool replaces the reminder": (ctx, { io }) =>
    each((i) =>
      tool(ctx, `${i}`, async () => {
        await io(i);
        ctx.schedule.cancel(ctx.state.id);
        ctx.state.id = remind(ctx);
      }),
    ),
  async "a branch reads rows beside a failing step"(ctx) {
    const { rows } = ctx.tables;
    const { state } = ctx;
    const fail = async () => await ctx.step("fail", async () => (await rows.get("a")) ?? down());
    const count = async () => {
      for (let i = 0; i < 50; i++) state.count += (await rows.get("b")) ?? 1;
    };
    await Promise.allSettled([fail(), count()]);
  },
};

test.each(Object.keys(PROGRAMS))("%s", async (name) => {
  const seen = [];
  const work = async (ctx, step) => {
    const isReplay = seen.length > 0;
    const io = async (i) => {
      for (let turns = isReplay ? 4 - i : i; turns > 0; turns--) await setImmediate();
    };
    const result = await PROGRAMS[name](ctx, { step, io });
    const rows = await ctx.tables.rows.list();
    seen.push(structuredClone([result, ctx.state, rows, ctx.schedule.list(), log]));
    await ctx.sleep(10_000);
  };
  const definition = {
    state: () => ({ count: 0 }),
    tables: { rows: table() },
    actions: { remind() {} },
  };
  const { mesh, oneWay, log } = await start(work, { definition, realWaitMs: 50 });
  await oneWay.work();
  await mesh.advance(5000);
  await mesh.crash();
  await mesh.advance(10_000);
  expect(seen).toHaveLength(2);
  expect(seen[1]).toEqual(seen[0]);
});

test("branches continue from rows in the store in the order that they had with rows in memory", async () => {
  const orders = [];
  const work = async (ctx, step) => {
    const { rows } = ctx.tables;
    const price = async () => (await rows.get("price")) ?? 10;
    const gross = async () => 1.2 * (await price());
    const branches = [
      gross,
      () => Promise.all([price(), price()]),
      () => rows.list(),
      price,
      async () => {},
    ];
    const order = [];
    await Promise.all(branches.map((read, i) => read().then(() => order.push(i))));
    orders.push(order);
    await step("invoice");
    await ctx.sleep(20_000);
  };
  const { mesh, oneWay } = await start(work, {
    definition: { tables: { rows: table() }, idleMs: 1000 },
  });
  await oneWay.work();
  await mesh.advance(25_000);
  expect(orders).toEqual([orders[0], orders[0]]);
});

test("a catch sees the writes of all branches that read together", async () => {
  const work = (ctx) => {
    const taken = [];
    const take = async (item) => {
      await ctx.tables.rows.get(item);
      if (item === 1) throw new Error("sold out");
      taken.push(item);
    };
    return Promise.all([1, 2, 3].map(take)).catch(() => [...taken]);
  };
  const { job } = await start(work, { definition: { tables: { rows: table() } } });
  expect(await job.work()).toEqual([2, 3]);
});

test.each(["timeout", "cancellation"])(
  "a row that a tool gives back at a %s stays so",
  async (end) => {
    const work = async (ctx) => {
      const { rows } = ctx.tables;
      const book = async () => {
        rows.set("seats", 9);
        await ctx
          .sleep(60_000)
          .finally(async () => rows.set("seats", (await rows.get("seats")) + 1));
      };
      await tool(ctx, "book", book, { timeoutMs: end === "timeout" ? 500 : 5000 }).catch(String);
      await ctx.sleep(10_000);
      return rows.get("seats");
    };
    const { mesh, oneWay, job } = await start(work, { definition: { tables: { rows: table() } } });
    await oneWay.work();
    await mesh.advance(1000);
    if (end === "cancellation") await oneWay.cancel();
    await mesh.advance(1000);
    await mesh.crash();
    await mesh.advance(20_000);
    expect(await job.result()).toBe(10);
  },
);

test("calls with equal delays keep their order when their action becomes a run", async () => {
  const work = async (ctx, step) => {
    ctx.schedule.after(9000, "peek");
    await step("first");
    ctx.schedule.after(9000, "peek");
    return ctx.schedule.list().map(({ id }) => id);
  };
  const { mesh, job } = await start(work);
  await mesh.advance(0.2);
  expect(await job.work()).toEqual([1, 2]);
});
