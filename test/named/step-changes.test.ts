// A step that changes its action's transaction fails the run, and no other step does.
// biome-ignore-all lint/suspicious/noAssignInExpressions: one-line steps
import { expect, test } from "vitest";
import { Deferred } from "../../base/platform/promises.ts";
import { turnOfEventLoop } from "../../base/platform/scheduler.ts";
import { table } from "../../dist/index.js";
import { account, callsTools, down, start, useTools } from "../support/runs.ts";

const definition = { state: () => ({ count: 0 }), tables: { rows: table() } };
const options = { definition, llm: { script: callsTools }, realWaitMs: 1000 };
const REFUSED = { code: "MESH_STEP_CHANGES", message: expect.stringContaining('the step "pay"') };

const CHANGES = {
  "the state": (ctx) => ctx.state.count++,
  "the state after an await": async (ctx) => (ctx.state.count = await turnOfEventLoop()),
  "the whole state": (ctx) => (ctx.state = { count: 1 }),
  "the state, and throws": (ctx) => down(ctx.state.count++),
  "the state to one without an encoding": (ctx) => void (ctx.state.count = () => {}),
  "the state in a tool": (ctx) => useTools(ctx, { add: () => ctx.state.count++ }),
  "a row": (ctx) => ctx.tables.rows.set("a", 1),
  "a row, and catches the error": async (ctx) => {
    await (async () => ctx.tables.rows.delete("a"))().catch(() => {});
  },
  "the schedule": (ctx) => ctx.schedule.after(0, "peek"),
  "the events": (ctx) => ctx.emit("said"),
  "the one-way calls": (ctx) => ctx.get(account, "b", { oneWay: true }).debit(1),
  "whether the agent exists": (ctx) => ctx.destroy(),
};

test.each(Object.keys(CHANGES))(
  "a step that changes %s runs once, past any catch",
  async (name) => {
    const work = async (ctx, step) => {
      await step("pay", () => CHANGES[name](ctx), { attempts: 3 }).catch(() => log.push("caught"));
      await step("ship");
    };
    const { mesh, job, log, runs, balance } = await start(work, options);
    await expect(job.work()).rejects.toMatchObject(REFUSED);
    await mesh.advance(60_000);
    expect([log, await balance(), mesh.deadLetters.list().length]).toEqual([["pay"], 100, 1]);
    expect(await runs()).toMatchObject([{ status: "failed" }]);
  },
);

const THROUGH_A_REFERENCE = {
  "at once": (step, change) => step("pay", change),
  "after an await": (step, change) => step("pay", () => turnOfEventLoop().then(change)),
  "beside other steps": (step, change) =>
    Promise.all([
      step("before", turnOfEventLoop),
      step("pay", () => turnOfEventLoop().then(change)),
      step("after", turnOfEventLoop),
    ]),
  "inside another step": (step, change) => step("outer", () => step("pay", change)),
  "in its retryIf": (step, change) => step("pay", down, { attempts: 2, retryIf: change }),
  "at its timeout": (step, change) =>
    step("pay", ({ signal }) => new Promise(() => signal.addEventListener("abort", change)), {
      timeoutMs: 10,
    }),
};

test.each(
  Object.keys(THROUGH_A_REFERENCE).flatMap((name) => [
    [name, 0],
    [name, 100_000],
  ]),
)(
  "a change through an earlier reference is refused %s, with %i more bytes of state",
  async (name, bytes) => {
    const work = async (ctx, step) => {
      const state = Object.assign(ctx.state, { text: "x".repeat(bytes) });
      await THROUGH_A_REFERENCE[name](step, () => ++state.count);
    };
    const { job } = await start(work, {
      ...options,
      realWaitMs: name.includes("timeout") ? 1 : 1000,
    });
    await expect(job.work()).rejects.toMatchObject(REFUSED);
  },
);

const BESIDE_A_STEP = {
  "before it awaits the step": async (pay, change) => {
    const paying = pay();
    await change();
    await paying;
  },
  "in Promise.all": (pay, change) => Promise.all([pay(), change()]),
  "in another branch": (pay, change) => Promise.all([change(), (async () => await pay())()]),
};

test.each(Object.keys(BESIDE_A_STEP))(
  "the action may change its state after an await outside ctx, %s",
  async (name) => {
    const [begun, fetched, paid] = [1, 2, 3].map(() => new Deferred<void>());
    const work = async (ctx, step) => {
      const change = async () => {
        ctx.state.count = await fetched.promise.then(() => 1);
      };
      await BESIDE_A_STEP[name](() => step("pay", () => begun.resolve() ?? paid.promise), change);
      return ctx.state.count;
    };
    const { job } = await start(work, options);
    const result = job.work();
    await begun.promise;
    for (const gate of [fetched, paid]) await turnOfEventLoop().then(gate.resolve);
    expect(await result).toBe(1);
  },
);

test("a branch may change a large state through a reference, beside a step that awaits timers", async () => {
  const state = () => ({ items: Array.from({ length: 300 }, () => ({ text: "x".repeat(60) })) });
  const pause = (ms) => new Promise((resolve) => setTimeout(resolve, ms));
  const send = (ctx) => async (item, i) => {
    await pause(7 * i);
    item.isChecked = true;
    item.receipt = await ctx.step(`send ${i}`, () =>
      pause(10)
        .then(() => pause(10))
        .then(() => 1),
    );
    return item.receipt;
  };
  const work = (ctx) => Promise.all(ctx.state.items.slice(0, 4).map(send(ctx)));
  const { job } = await start(work, { ...options, definition: { state } });
  expect(await job.work()).toEqual([1, 1, 1, 1]);
});

test("a branch may change a large state after its reads, beside a step that reads too", async () => {
  const work = async (ctx, step) => {
    const { rows } = ctx.tables;
    const state = Object.assign(ctx.state, { text: "x".repeat(100_000) });
    const repeat = async (then) => {
      for (let i = 0; i < 10; i++) then(await rows.get("a"));
    };
    const reading = async () => await step("read", () => repeat(String));
    await Promise.all([reading(), ctx.sleep(0).then(() => repeat(() => state.count++))]);
    return state.count;
  };
  expect(await (await start(work, { definition })).job.work()).toBe(10);
});

test("the action may change its state in a listener of its signal, beside a step", async () => {
  const work = async (ctx, step) => {
    ctx.signal.addEventListener("abort", () => ctx.state.count++);
    await step("hang", () => ctx.sleep(100).then(() => new Promise(() => {}))).catch(() => {});
    return ctx.state.count;
  };
  const { mesh, job, oneWay } = await start(work, { definition });
  await oneWay.work();
  await mesh.advance(500);
  expect(await job.cancel()).toBe(1);
});

test("a step may read the state and rows, and change ctx.local and ctx.progress", async () => {
  const work = async (ctx, step) => {
    ctx.state.count = 2;
    ctx.tables.rows.set("a", 3);
    return step("read", async () => {
      ctx.local = { connection: "open" };
      ctx.progress = "reading";
      return ctx.state.count + (await ctx.tables.rows.get("a"));
    });
  };
  expect(await (await start(work, options)).job.work()).toBe(5);
});

test("only an operator runs a refused step again, with the same id", async () => {
  const ids = [];
  let isFixed = false;
  const work = async (ctx) => {
    const pay = ({ id }) => ids.push(id);
    if (!isFixed) return ctx.step("pay", (step) => (ctx.state.count = pay(step)));
    return (ctx.state.count = await ctx.step("pay", pay));
  };
  const { mesh, get, job } = await start(work, options);
  for (const _ of ["first", "repeat"])
    await expect(get({ idempotencyKey: "k" }).work()).rejects.toMatchObject(REFUSED);
  await mesh.crash();
  await mesh.advance(60_000);
  expect(ids).toHaveLength(1);
  isFixed = true;
  await mesh.deadLetters.replayAll();
  await mesh.settle();
  expect([ids, await job.result()]).toEqual([[ids[0], ids[0]], 2]);
});

test("a scheduled call is not retried for it", async () => {
  const { mesh, job, log } = await start((ctx, step) => step("pay", () => ctx.emit("said")));
  await job.later();
  await mesh.advance(86_400_000);
  expect([log, mesh.deadLetters.list().length]).toEqual([["pay"], 1]);
});

test("a step's signal is aborted if it is first read after a sibling has failed the action", async () => {
  const [failed, signal] = [new Deferred(), new Deferred()];
  const slow = (given) =>
    failed.promise.then(() => ({ ...given }).signal).then(signal.resolve, signal.reject);
  const { job } = await start((_, step) => Promise.all([step("slow", slow), step("bad", down)]));
  await expect(job.work()).rejects.toThrow("down");
  failed.resolve();
  expect((await signal.promise).aborted).toBe(true);
});

test.each([
  ["returned", () => {}],
  ["failed", down],
])("a step in its back-off is not tried again after its action has %s", async (_, end) => {
  const work = (ctx, step) =>
    Promise.race([step("pay", down, { attempts: 3 }), ctx.sleep(50).then(end)]);
  const { mesh, oneWay, log } = await start(work);
  await oneWay.work();
  await mesh.advance(5000);
  expect(log).toEqual(["pay"]);
});
