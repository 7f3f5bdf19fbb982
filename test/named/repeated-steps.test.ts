// A replay ends as an undisturbed run does, although the steps that it runs again take other times, or fail.
import { once } from "node:events";
import { expect, test } from "vitest";
import { table } from "../../dist/index.js";
import { seededRandom } from "../../platform/clock.ts";
import { Deferred } from "../../platform/promises.ts";
import { account, down, start } from "../support/runs.ts";

const definition = {
  state: () => ({ count: 0, names: [], byName: new Map() }),
  tables: { log: table() },
};

/** Takes time that the run's history does not record. */
async function ticks(count) {
  for (let i = 0; i < count; i++) await new Promise(process.nextTick);
}

/** Runs `flow` on several agents, and crashes after it. Resolves with what each agent had after `flow`, by attempt. */
async function replayed(flow, agents = 1) {
  const seen = [[], []];
  let attempt = 0;
  const work = async (ctx, step) => {
    const result = await flow(ctx, step, attempt);
    const rows = await ctx.tables.log.list();
    seen[attempt][ctx.key] = structuredClone({ ...ctx.state, result, rows });
    await step("ship");
    await ctx.sleep(5000);
  };
  const started = await start(work, { definition });
  const { mesh } = started;
  for (let key = 0; key < agents; key++) await mesh.get("job", `${key}`, { oneWay: true }).work();
  await mesh.advance(500);
  expect(Object.keys(seen[0])).toHaveLength(agents);
  attempt = 1;
  await mesh.crash();
  await mesh.advance(10_000);
  return { ...started, seen };
}

test("generated steps that share a counter, a list and a table leave the same values", async () => {
  const random = seededRandom(Number(process.env.SEED ?? 1));
  const below = (limit) => Math.floor(random.next() * limit);
  const plans = Array.from({ length: 40 }, () => ({
    isNested: below(3) === 0,
    steps: Array.from({ length: 1 + below(4) }, () => ({
      ticks: [below(4), below(4)],
      fails: [below(3) === 0, below(3) === 0],
    })),
  }));
  const flow = async (ctx, step, attempt) => {
    const { isNested, steps } = plans[ctx.key];
    const { names } = ctx.state;
    const run = (plan, i) =>
      step(`step ${i}`, async () => {
        ctx.state.count += 10 ** i;
        names.push({ begun: i });
        await ticks(plan.ticks[attempt]);
        if (plan.fails[attempt]) await down();
        names.push({ ended: i });
        ctx.state.byName.set("latest", i);
        ctx.tables.log.set("latest", i);
        return i;
      }).catch(() => "failed");
    const all = () => Promise.all(steps.map(run));
    const results = await (isNested ? step("outer", all) : all());
    names.push("after");
    return results;
  };
  const { seen } = await replayed(flow, plans.length);
  expect(seen[1]).toEqual(seen[0]);
});

test("a step that fails only in the replay sends each of its calls once", async () => {
  const { seen, balance } = await replayed((ctx, step, attempt) =>
    step("pay", async () => {
      ctx.get(account, "b", { oneWay: true }).debit(1);
      if (attempt === 1) await down();
      ctx.get(account, "b", { oneWay: true }).debit(10);
      return ++ctx.state.count;
    }),
  );
  expect([seen[1], await balance()]).toEqual([seen[0], 89]);
});

test.each([0, 1])(
  "a step's reaction to its timeout in attempt %d counts as in the first",
  async (slowAttempt) => {
    const { seen } = await replayed((ctx, step, attempt) => {
      const book = async ({ signal }) => {
        if (attempt === slowAttempt) await once(signal, "abort");
        ctx.state.names.push(signal.aborted ? "given up" : "booked");
      };
      return step("book", book, { timeoutMs: 100 }).catch(({ code }) => code);
    });
    expect(seen[0][0].names).toEqual([slowAttempt === 0 ? "given up" : "booked"]);
    expect(seen[1]).toEqual(seen[0]);
  },
);

test("the action's own objects are reordered, and not overwritten", async () => {
  const { seen } = await replayed(async (ctx, step, attempt) => {
    const items = [{ id: 0 }, { id: 1 }];
    const add = (item) => ticks(item.id === attempt ? 0 : 3).then(() => ctx.state.names.push(item));
    await Promise.all(items.map((item) => step(`add ${item.id}`, () => add(item))));
    items[0].isFirst = true;
    return items;
  });
  expect(seen[1]).toEqual(seen[0]);
});

test("steps that write other keys in the replay leave only those", async () => {
  const { seen } = await replayed((ctx, step, attempt) => {
    const add = (id) => {
      ctx.tables.log.set(id, true);
      ctx.state.names.push(id);
    };
    return Promise.all(["a", "b"].map((name) => step(name, () => add(name + attempt))));
  });
  const [{ names, rows }] = seen[1];
  expect([names, rows.map(([key]) => key)]).toEqual(Array(2).fill(["a1", "b1"]));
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
