// After a crash among overlapping steps, the changes of each step count once.
import { expect, test } from "vitest";
import { table } from "../../dist/index.js";
import { seededRandom } from "../../platform/clock.ts";
import { account, down, start } from "../support/runs.ts";

const definition = { state: () => ({ count: 0, names: [], own: {} }), tables: { log: table() } };

async function play(work, crashesAfterMs, { agents = 1, onCrash = (_mesh) => {} } = {}) {
  const started = await start(work, { definition });
  const { mesh } = started;
  const keys = Array.from({ length: agents }, (_, key) => `${key}`);
  for (const key of keys) await mesh.get("job", key, { oneWay: true }).work();
  for (const delayMs of crashesAfterMs) {
    await mesh.advance(delayMs);
    await onCrash(mesh);
    await mesh.crash();
  }
  await mesh.advance(40_000);
  return { ...started, results: await Promise.all(keys.map((it) => mesh.get("job", it).result())) };
}

test.each([[[1000]], [[3000]], [[5000]], [[1000, 2000]], [[3000, 2000, 6000]]])(
  "generated steps that share a counter, with crashes after %j ms",
  async (crashes) => {
    const random = seededRandom(Number(process.env.SEED ?? 1));
    const below = (limit) => Math.floor(random.next() * limit);
    const plans = Array.from({ length: 30 }, () => ({
      isNested: below(3) === 0,
      steps: Array.from({ length: 2 + below(4) }, () => ({
        startMs: below(4) === 0 ? 2000 : 0,
        takesMs: 2000 * below(4),
        fails: below(3) === 0,
        inner: ["none", "succeeds", "fails"][below(3)],
      })),
    }));
    const work = async (ctx, step) => {
      const { isNested, steps } = plans[ctx.key];
      const { names, own } = ctx.state;
      const count = (name) => {
        ctx.state.count++;
        names.push(name);
        own[name] = (own[name] ?? 0) + 1;
        ctx.tables.log.set(name, own[name]);
        ctx.get(account, ctx.key, { oneWay: true }).debit(1);
      };
      const run = async ({ startMs, takesMs, fails, inner }, i) => {
        if (startMs > 0) await ctx.sleep(startMs);
        await step(`step ${i}`, async () => {
          count(`begun ${i}`);
          if (inner !== "none")
            await step(`inner ${i}`, () => {
              count(`inner ${i}`);
              return inner === "fails" && down();
            }).catch(() => {});
          if (takesMs > 0) await ctx.sleep(takesMs);
          count(`ended ${i}`);
          if (fails) await down();
        }).catch(() => {});
        count(`after ${i}`);
      };
      const all = () => Promise.all(steps.map(run));
      await (isNested ? step("outer", all) : all());
      await ctx.sleep(15_000);
      return structuredClone({ ...ctx.state, rows: await ctx.tables.log.list() });
    };
    const { mesh, results } = await play(work, crashes, { agents: plans.length });
    for (const [key, { count, names, own, rows }] of results.entries()) {
      const plan = JSON.stringify(plans[key]);
      const tally = {};
      for (const name of names) tally[name] = (tally[name] ?? 0) + 1;
      const sends = 100 - (await mesh.get("account", `${key}`).balance());
      expect([count, sends], plan).toEqual([names.length, names.length]);
      expect([own, Object.fromEntries(rows)], plan).toEqual([tally, tally]);
      for (const [i, { inner }] of plans[key].steps.entries()) {
        expect(own[`inner ${i}`], plan).toBe(inner === "none" ? undefined : 1);
        expect([own[`begun ${i}`], own[`ended ${i}`], own[`after ${i}`]], plan).toEqual([1, 1, 1]);
      }
    }
  },
);

test("the history of a fan-out grows in proportion to its steps", async () => {
  const sizes = [];
  const onCrash = async ({ named }) => {
    await named.flush();
    const rows = await named.store.rows("job:0", {
      from: "",
      to: "\xff",
      reverse: false,
      limit: 999,
    });
    sizes.push(rows.length);
  };
  for (const length of [50, 200]) {
    const work = async (ctx, step) => {
      const add = async (i) => {
        await ctx.sleep(i);
        ctx.state.names.push({ i, count: ctx.state.count++ });
        ctx.tables.log.set(i, true);
        if (i % 2 === 0) await down();
      };
      const steps = Array.from({ length }, (_, i) => step(`add ${i}`, () => add(i)));
      await Promise.allSettled([...steps, step("slow", () => ctx.sleep(5000))]);
      return [ctx.state.count, ctx.state.names.length];
    };
    expect((await play(work, [2000], { onCrash })).results).toEqual([[length, length]]);
  }
  expect(sizes[1]).toBeLessThan(5 * sizes[0]);
});

test("a large fan-out starts in slices, and counts each attempt once after a crash in its middle", async () => {
  let firstSlice: number;
  const work = async (ctx) => {
    const jobs = Array.from({ length: 200 }, (_, id) => ({ id, tries: 0, text: "x".repeat(20) }));
    ctx.state.names = jobs;
    const run = async (job, attempt) => {
      job.tries++;
      ctx.state.count++;
      await undefined;
      firstSlice ??= ctx.state.count;
      await ctx.sleep(job.id % 2 === 0 ? 100 : 5000);
      if (job.id % 5 === 0 && (attempt === 1 || job.id >= 100)) await down();
    };
    await Promise.allSettled(
      jobs.map((job) => ctx.step(`${job.id}`, ({ attempt }) => run(job, attempt), { attempts: 2 })),
    );
    return [ctx.state.count, jobs.filter(({ id, tries }) => tries !== (id % 5 === 0 ? 2 : 1))];
  };
  expect((await play(work, [3000])).results).toEqual([[240, []]]);
  expect(firstSlice).toBeLessThan(200);
});

test("beside a failed step, one that writes another key in the replay keeps its first changes", async () => {
  let id = 0;
  const work = async (ctx, step) => {
    await Promise.allSettled([
      step("fail", () => down(ctx.state.count++)),
      step("add", () => Object.assign(ctx.state.own, { [`id ${++id}`]: ctx.state.count++ })),
      step("slow", () => ctx.sleep(5000)),
    ]);
    return [ctx.state.count, Object.keys(ctx.state.own)];
  };
  expect((await play(work, [1000])).results).toEqual([[2, ["id 1"]]]);
});

test("a failed step may have added to a list that an interrupted step created", async () => {
  const work = async (ctx, step) => {
    const create = () => {
      ctx.state.list ??= [];
      return ctx.sleep(5000);
    };
    const [, { reason }] = await Promise.allSettled([
      step("create", create),
      step("fail", () => down(ctx.state.list.push("x"))),
    ]);
    return [reason.message, ...ctx.state.list];
  };
  expect((await play(work, [1000])).results).toEqual([["down", "x"]]);
});

test("a step that fails only in the replay does not overwrite its sibling's change", async () => {
  let attempts = 0;
  const work = async (ctx, step) => {
    await Promise.all([
      step("flaky", () => (++attempts === 2 ? down() : ctx.state.count++)),
      step("add", () => ctx.state.count++),
      step("slow", () => ctx.sleep(5000)),
    ]);
    return ctx.state.count;
  };
  const { mesh } = await play(work, [1000]);
  await mesh.deadLetters.replayAll();
  await mesh.advance(10_000);
  expect(await mesh.get("job", "0").result()).toBe(2);
});

test("a retry counts the finished steps of an overlap that another step's error has ended", async () => {
  let attempts = 0;
  const work = async (ctx, step) => {
    await Promise.all([
      step("fail", () => down(ctx.state.count++)).catch(() => step("compensate")),
      step("add", () => ctx.state.count++),
      step("fatal", () => ++attempts > 1 || ctx.sleep(100).then(down)),
    ]);
    return ctx.state.count;
  };
  const { mesh } = await play(work, []);
  await mesh.deadLetters.replayAll();
  await mesh.advance(1000);
  expect([await mesh.get("job", "0").result(), attempts]).toEqual([2, 2]);
});

test("a retry runs a failed step again, although a crash has restarted its sibling since", async () => {
  let attempts = 0;
  const work = async (ctx, step) => {
    const [{ reason }] = await Promise.allSettled([
      step("flaky", () => ++attempts > 1 || down()),
      step("slow", () => ctx.sleep(5000)),
    ]);
    if (reason) throw reason;
    return attempts;
  };
  const { mesh } = await play(work, [1000]);
  await mesh.deadLetters.replayAll();
  await mesh.advance(1000);
  expect(await mesh.get("job", "0").result()).toBe(2);
});

test("generated retries that keep one failed step and run others again count each step once", async () => {
  const random = seededRandom(Number(process.env.SEED ?? 1));
  const below = (limit) => Math.floor(random.next() * limit);
  const plans = Array.from({ length: 60 }, () =>
    ["compensated", "retried", "succeeds", "succeeds", "retried"].map((kind) => ({
      kind,
      takesMs: kind === "compensated" ? 0 : 200 + 200 * below(4),
      isEarly: below(2) === 0,
      isInner: below(4) === 0,
    })),
  );
  let isRetry = false;
  const work = async (ctx, step) => {
    const run = ({ kind, takesMs, isEarly, isInner }, i) =>
      step(`step ${i}`, async () => {
        // Each step has one decimal digit of the counter.
        const add = () => {
          ctx.state.count += 10 ** i;
        };
        const count = () =>
          isInner ? step(`inner ${i}`, () => down(add())).catch(() => step(`undo ${i}`)) : add();
        if (isEarly) await count();
        await ctx.sleep(takesMs);
        if (!isEarly) await count();
        if (kind === "compensated" || (kind === "retried" && !isRetry)) await down();
      }).catch((error) => (kind === "compensated" ? step("compensate") : Promise.reject(error)));
    const outcomes = await Promise.allSettled(plans[ctx.key].map(run));
    if (outcomes.some(({ reason }) => reason)) await down();
    await ctx.sleep(15_000);
    return ctx.state.count;
  };
  const { mesh } = await play(work, [], { agents: plans.length });
  isRetry = true;
  await mesh.deadLetters.replayAll();
  await mesh.advance(5000);
  await mesh.crash();
  await mesh.advance(40_000);
  for (const [key, plan] of plans.entries()) {
    const digits = String(await mesh.get("job", `${key}`).result());
    expect(digits, JSON.stringify(plan)).toBe("11111");
  }
});

test("overlapping steps may replace the whole state", async () => {
  const work = async (ctx, step) => {
    ctx.state = 0;
    await Promise.allSettled([
      step("fail", () => down(ctx.state++)),
      step("add", () => ctx.state++),
    ]);
    await ctx.sleep(5000);
    ctx.state = { result: ctx.state };
  };
  expect((await play(work, [1000])).results).toEqual([2]);
});

test("a replay that lacks the joint result of a failed step fails instead of miscounting", async () => {
  const work = async (ctx, step) => {
    const add = (key) => {
      ctx.state.count++;
      for (let i = 0; i < 6; i++) ctx.tables.log.set(i, `${key}`.repeat(900_000));
    };
    for (let round = 0; round < 4; round++)
      await Promise.allSettled([
        step(`fail ${round}`, () => down(ctx.state.count++)),
        step(`add ${round}`, () => add(round)),
      ]);
    await ctx.sleep(5000);
    return ctx.state.count;
  };
  const { mesh } = await play(work, [2000]);
  const runs = await mesh.named.runs.list();
  expect(runs).toMatchObject([
    { status: "failed", error: expect.stringContaining("cannot repeat") },
  ]);
});

test.each([[[500]], [[8000]], [[500, 1200, 8000]]])(
  "each failed attempt of a step counts once, with crashes after %j ms",
  async (crashes) => {
    // The bits of an agent's key choose the variant.
    const work = async (ctx) => {
      const [isParallel, isNested, hasInner, failsAlways] = [1, 2, 4, 8].map(
        (bit) => ctx.key & bit,
      );
      const count = () => {
        ctx.tables.log.set("count", ++ctx.state.count);
        ctx.get(account, ctx.key, { oneWay: true }).debit(1);
      };
      const tryOnce = async ({ id }) => {
        count();
        if (hasInner)
          await ctx.step("inner", () => down(count())).catch(() => ctx.step("undo", count));
        tries.set(id, (tries.get(id) ?? 0) + 1);
        if (failsAlways || tries.get(id) < 3) await down();
      };
      const options = { attempts: 3, backoffMs: 2500, maxBackoffMs: 2500 };
      const run = (name) => ctx.step(name, tryOnce, options);
      const all = async () =>
        void (await Promise.allSettled((isParallel ? ["a", "b"] : ["a"]).map(run)));
      await (isNested ? ctx.step("outer", all) : all());
      await ctx.sleep(15_000);
      return [ctx.state.count, await ctx.tables.log.get("count")];
    };
    const tries = new Map();
    const { mesh, results } = await play(work, crashes, { agents: 16 });
    for (const [key, result] of results.entries()) {
      const expected = (key & 1 ? 2 : 1) * (key & 4 ? 7 : 3);
      const sends = 100 - (await mesh.get("account", `${key}`).balance());
      expect.soft([...result, sends], `variant ${key}`).toEqual([expected, expected, expected]);
    }
  },
);

const pay = (ctx) => {
  ctx.state.count++;
  ctx.get(account, ctx.key, { oneWay: true }).debit(1);
};
/** A step that runs `work` in each of two attempts, of which the first fails. */
const twice = (ctx, name, work) =>
  ctx.step(
    name,
    async ({ attempt }) => {
      await work();
      if (attempt === 1) await down();
    },
    { attempts: 2 },
  );

test.each([
  ["nested retries", 4, (ctx) => twice(ctx, "outer", () => twice(ctx, "inner", () => pay(ctx)))],
  [
    "retries inside a parallel step",
    4,
    (ctx) =>
      Promise.all([
        twice(ctx, "first", () => pay(ctx)),
        ctx.step("outer", () => twice(ctx, "inner", () => pay(ctx))),
      ]),
  ],
  [
    "a retry that follows the failure of a parallel step",
    3,
    (ctx) => {
      const outer = async ({ attempt }) => {
        await ctx.step("inner", () => pay(ctx));
        await ctx.sleep(attempt === 1 ? 1000 : 5000);
        if (attempt === 1) await down();
      };
      return Promise.allSettled([
        ctx.step("outer", outer, { attempts: 2 }),
        ctx.step("fail", () => ctx.sleep(500).then(() => down(pay(ctx)))),
      ]);
    },
  ],
  [
    "a long step that shares a list with a retried one",
    1,
    (ctx) =>
      Promise.all([
        ctx.step("long", () => {
          ctx.state.names.push("long");
          pay(ctx);
          return ctx.sleep(5000);
        }),
        twice(ctx, "retried", () => ctx.state.names.push("retried")),
      ]),
  ],
])("a crash does not change the payments of %s", async (_, payments, flow) => {
  const work = async (ctx) => {
    await flow(ctx);
    await ctx.sleep(15_000);
    return ctx.state.count;
  };
  for (const crashes of [[], [3000]]) {
    const { mesh, results } = await play(work, crashes);
    const sends = 100 - (await mesh.get("account", "0").balance());
    expect([results[0], sends]).toEqual([payments, payments]);
  }
});

test("a step that skips its changes in the replay keeps the first ones", async () => {
  const paid = new Set();
  // The bits of an agent's key choose the variant.
  const work = async (ctx, step) => {
    const payOnce = () => {
      if (ctx.key & 1) ctx.state.names.push("checked");
      if (!paid.has(ctx.key)) pay(ctx);
      paid.add(ctx.key);
    };
    await Promise.all([step("pay", payOnce), ctx.key & 2 && step("other", () => pay(ctx))]);
    await ctx.sleep(5000);
    return ctx.state.count;
  };
  const { mesh, results } = await play(work, [1000], { agents: 4 });
  const balances = await Promise.all(results.map((_, i) => mesh.get("account", `${i}`).balance()));
  expect([results, balances]).toEqual([
    [1, 1, 2, 2],
    [99, 99, 98, 98],
  ]);
});
