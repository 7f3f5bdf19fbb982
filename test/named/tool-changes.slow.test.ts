// A replay makes the changes of a finished tool again without running it, or else fails the run.
// biome-ignore-all lint/suspicious/noAssignInExpressions: one-line tools
import { once } from "node:events";
import { inspect } from "node:util";
import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import { table } from "../../dist/index.js";
import { account, callsTools, down, start, tool, useTools } from "../support/runs.ts";

const state = () => ({ count: 0, other: 0, list: [] });
const actions = {
  remind: (ctx) => void ctx.state.list.push("reminded"),
  remindLater: (ctx) => ctx.schedule.after(600_000, "remind"),
  set: (ctx, fields) => void Object.assign(ctx.state, fields),
  setRow: (ctx, value) => ctx.tables.rows.set("count", value),
  look: async (ctx) => ({ ...ctx.state, row: await ctx.tables.rows.get("count") }),
};
const options = {
  definition: { state, tables: { rows: table() }, actions },
  llm: { script: callsTools },
};
const addToRow = async ({ tables: { rows } }) =>
  rows.set("count", ((await rows.get("count")) ?? 0) + 1);

/** Runs `flow` and a sleep, with a crash after `crashMs`. `named` wraps tools, so that `log` lists those that end. */
async function crashing(flow, crashMs: number) {
  const named = (tools) =>
    Object.fromEntries(
      Object.entries<() => unknown>(tools).map(([name, run]) => [
        name,
        async () => void [await run(), log.push(name)],
      ]),
    );
  const work = async (ctx) => {
    await flow(ctx, named);
    await ctx.sleep(20_000);
  };
  const { mesh, job, oneWay, log, runs, balance } = await start(work, options);
  await oneWay.work();
  await mesh.advance(crashMs);
  await mesh.crash();
  await mesh.advance(60_000);
  const [failed] = await runs();
  return { ...(await job.look()), log: log.sort(), error: failed?.error, balance: await balance() };
}

test("a finished tool's state, rows, schedule and one-way calls count once", async () => {
  const flow = (ctx, named) => {
    const pay = async () => {
      ctx.state.count++;
      await addToRow(ctx);
      ctx.schedule.after(1000, "remind");
      ctx.get(account, "b", { oneWay: true }).debit(1);
    };
    return useTools(ctx, named({ pay }));
  };
  expect(await crashing(flow, 5000)).toMatchObject({
    count: 1,
    row: 1,
    list: ["reminded"],
    balance: 99,
    log: ["pay"],
  });
});

describe("parallel tools", () => {
  const around = (ctx, sleepMs, change) => async () => {
    await change();
    await ctx.sleep(sleepMs);
    await change();
  };
  const sharing = (change) => (ctx, named) => {
    const [slow, quick] = [4000, 1000].map((ms) => around(ctx, ms, () => change(ctx)));
    return useTools(ctx, named({ slow, quick }));
  };
  const nested = (ctx, named) => {
    const inner = () => sharing(() => ctx.state.count++)(ctx, named);
    return useTools(ctx, { first: inner, second: inner });
  };
  const SHARED = [
    ["state.count", (ctx) => ctx.state.count++, { count: 4 }],
    ["state.list", (ctx) => ctx.state.list.push(ctx.state.list.length), { list: [0, 1, 2, 3] }],
  ];

  test.each(SHARED)("that have finished may share %s", async (_, change, expected) => {
    const log = ["quick", "slow"];
    expect(await crashing(sharing(change), 10_000)).toMatchObject({ ...expected, log });
  });

  test("that have finished may be inside parallel tools", async () => {
    const log = ["quick", "quick", "slow", "slow"];
    expect(await crashing(nested, 10_000)).toMatchObject({ count: 8, log, error: undefined });
  });

  test.each([...SHARED, ["a row", addToRow]])(
    "fail the run if an interrupted one shares %s with a finished one",
    async (subject, change) => {
      const error = expect.stringMatching(`of the tool "quick": ${subject}.* interrupted`);
      const result = await crashing(sharing(change), 2500);
      expect(result).toMatchObject({ ...state(), log: ["quick"], error });
    },
  );

  test("fail the run if that happens inside tools", async () => {
    const error = expect.stringContaining("state.count");
    expect(await crashing(nested, 2500)).toMatchObject({ count: 0, error });
  });

  test("continue if an interrupted one has changed other values, or nothing yet", async () => {
    const flow = (ctx, named) => {
      const slow = async () => {
        ctx.state.other++;
        ctx.schedule.after(0, "remind");
        await ctx.sleep(4000);
        ctx.state.count++;
      };
      const quick = () => ctx.schedule.after(0, "remind") && ctx.state.count++;
      return useTools(ctx, named({ slow, quick }));
    };
    expect(await crashing(flow, 2500)).toMatchObject({
      count: 2,
      other: 1,
      list: ["reminded", "reminded"],
      log: ["quick", "slow"],
    });
  });
});

test("an interrupted tool does not repeat the finished tool inside it, whose change counts once", async () => {
  const flow = (ctx, named) => {
    const outer = async () => {
      ctx.state.count += 10;
      await useTools(ctx, named({ inner: () => ctx.state.count++ }));
      await ctx.sleep(4000);
    };
    return useTools(ctx, named({ outer }));
  };
  expect(await crashing(flow, 2500)).toMatchObject({ count: 11, log: ["inner", "outer"] });
});

test("what a tool changes at its cancellation is restored", async () => {
  const work = async (ctx) => {
    const book = async ({ signal }) => {
      await once(signal, "abort");
      ctx.state.count++;
    };
    await tool(ctx, "book", book).catch(() => {});
    await ctx.sleep(20_000);
  };
  const { mesh, job, oneWay } = await start(work, { ...options, realWaitMs: 1 });
  await oneWay.work();
  await mesh.advance(500);
  await oneWay.cancel();
  await mesh.advance(1000);
  await mesh.crash();
  await mesh.advance(30_000);
  expect(await job.look()).toMatchObject({ count: 1 });
});

describe("a retry after other calls", () => {
  async function retried(meanwhile) {
    let isDown = true;
    const work = async (ctx, step) => {
      const pay = async () => {
        log.push("pay");
        ctx.state.count++;
        await addToRow(ctx);
        return ctx.schedule.after(600_000, "remind");
      };
      const id = await tool(ctx, "pay", pay);
      await step("ship", () => isDown && down());
      ctx.schedule.cancel(id);
    };
    const { mesh, job, oneWay, log, runs } = await start(work, options);
    await job.setRow(0);
    await oneWay.work();
    await mesh.advance(1000);
    await meanwhile(job);
    isDown = false;
    await mesh.crash();
    await mesh.deadLetters.replayAll();
    await mesh.advance(1000);
    // Even an operator who accepts a changed field must not get it overwritten.
    for (const { agent, id } of await runs()) await mesh.named.runs.replay(agent, id);
    await mesh.advance(700_000);
    expect(log.filter((name) => name === "pay")).toHaveLength(1);
    return { ...(await job.look()), error: (await runs())[0]?.error };
  }

  test("keeps their changes of other values, and their scheduled calls", async () => {
    const result = await retried((job) => job.set({ other: 5 }).then(() => job.remindLater()));
    expect(result).toMatchObject({ count: 1, other: 5, row: 1, list: ["reminded"] });
  });

  test.each([
    ["state.count", (job) => job.set({ count: 7 }), { count: 7, row: 0 }],
    ["a row", (job) => job.setRow(7), { count: 0, row: 7 }],
  ])("fails, and does not overwrite %s", async (subject, meanwhile, expected) => {
    const error = expect.stringContaining(subject);
    expect(await retried(meanwhile)).toMatchObject({ ...expected, error });
  });
});

test("changes beyond their limit fail only a replay", async () => {
  const flow = (ctx, named) =>
    useTools(ctx, named({ big: () => ctx.tables.rows.set("a", new Uint8Array(15.5 * 2 ** 20)) }));
  const error = expect.stringContaining("the limit is 15728640");
  expect(await crashing(flow, 5000)).toMatchObject({ log: ["big"], error });
  expect(await crashing(flow, 30_000)).toMatchObject({ log: ["big"], error: undefined });
});

test("a replay gives the action's references what they had after any change of the objects", async () => {
  const objectsOf = (value, all = []) => {
    if (typeof value !== "object" || all.includes(value)) return all;
    all.push(value);
    if (value instanceof Set || value instanceof Date) return all;
    for (const member of value instanceof Map ? value.values() : Object.values(value))
      objectsOf(member, all);
    return all;
  };
  const change = (state, [target, source, verb, key]) => {
    const all = objectsOf(state);
    const object = all[target % all.length];
    const other = all[source % all.length];
    const old = objectsOf(other).includes(object) ? source : other;
    const value = [source, old, { old }, [old, old]][verb % 4];
    if (object instanceof Date) object.setTime(source);
    else if (object instanceof Set) object.add(key);
    else if (Array.isArray(object))
      object.splice(source % 3, verb >> 2, ...(key === "a" ? [] : [value]));
    else if (object instanceof Map) verb < 6 ? object.set(key, value) : object.delete(key);
    else if (verb < 6) object[key] = value;
    else delete object[key];
  };
  const views = new Map<string, string[]>();
  const work = async (ctx, _, changes) => {
    const list = [{ a: 1 }, { a: 1 }, [2]];
    ctx.state = { a: list, b: new Map([["a", { b: 2 }]]), c: new Set(), d: new Date(0) };
    const before = objectsOf(ctx.state);
    await tool(ctx, "change", () => void changes.map((each) => change(ctx.state, each)));
    const after = objectsOf(ctx.state);
    const view = inspect([ctx.state, before.map((each) => after.indexOf(each))], { depth: 50 });
    views.set(ctx.key, [...(views.get(ctx.key) ?? []), `${after.length} ${view}`]);
    await ctx.sleep(20_000);
  };
  const one = fc.tuple(fc.nat(20), fc.nat(20), fc.nat(7), fc.constantFrom("a", "b", "e", "7"));
  const plans = await fc.sample(fc.array(one, { minLength: 1, maxLength: 6 }), { numRuns: 300 });
  const { mesh } = await start(work, options);
  for (const [i, plan] of plans.entries())
    void mesh.get("job", `${i}`, { oneWay: true }).work(plan);
  await mesh.advance(5000);
  await mesh.crash();
  await mesh.advance(30_000);
  expect(views.size).toBe(plans.length);
  for (const [key, [first, replayed]] of views)
    expect(replayed, JSON.stringify(plans[key])).toBe(first);
});
