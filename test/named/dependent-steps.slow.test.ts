// Parallel steps whose changes depend on each other, while one of them fails. A replay must end as the undisturbed run does.
import { expect, test } from "vitest";
import { defineKind, table } from "../../dist/index.js";
import { down, start } from "../support/runs.ts";

const sink = defineKind({
  state: () => ({ all: [] }),
  actions: { put: (ctx, item) => ctx.state.all.push(item), all: (ctx) => ctx.state.all },
});
const send = (ctx, item) => ctx.get("sink", ctx.key, { oneWay: true }).put(item);
const state = () => ({ next: 1, value: 1, byId: {}, list: [], counts: new Map() });
const definition = { state, tables: { rows: table() }, actions: { remind() {} } };
/** Step 1 fails. A crash after 1.5 s interrupts steps 0 and 3. */
const DURATIONS_MS = [8000, 300, 500, 3000, 100];

/** Each is the first part of step `i`, and returns the step's result or its last part. */
const PATTERNS = {
  "ids as keys"({ state }, i) {
    state.byId[state.next] = { i };
    return state.next++;
  },
  "ids that are used at the end"({ state, tables }, i) {
    const id = state.next++;
    return () => {
      state.byId[id] = { i };
      tables.rows.set(id, i);
    };
  },
  "ids from a new field"({ state }) {
    state.last = (state.last ?? 0) + 1;
    return state.last;
  },
  "ids from a Map": ({ state: { counts } }) => counts.set(0, (counts.get(0) ?? 0) + 1).get(0),
  "ids from a copied object"({ state }) {
    state.byId = { ...state.byId, last: (state.byId.last ?? 0) + 1 };
    return state.byId.last;
  },
  "ids of rows": (ctx, i) => ctx.tables.rows.set(ctx.state.next++, i),
  "ids that are sent"(ctx, i) {
    ctx.state.byId[ctx.state.next] = { i };
    send(ctx, `${i}: ${ctx.state.next++}`);
  },
  "blocks of ids": ({ state }, i) => (state.next += i + 2),
  product: ({ state }, i) => (state.value *= i + 2),
  average: ({ state }, i) => (state.value += (i * i - state.value) / ++state.next),
  "computed from a count"({ state }) {
    state.label = `${++state.next} begun`;
    state.value = 100 / state.next;
  },
  "computed from the others' items"({ state }, i) {
    state.byId[i] = 3 * i + 2;
    state.value = Object.values(state.byId).reduce((sum, each) => sum + each);
  },
  "a count that is copied to a row": (ctx) => ctx.tables.rows.set("begun", ++ctx.state.next),
  "one reminder that each step replaces"(ctx, i) {
    ctx.schedule.cancel(ctx.state.id);
    ctx.state.id = ctx.schedule.at(Date.UTC(2090, i), "remind", i);
  },
  "scheduled calls"(ctx, i) {
    ctx.state.byId[i] = ctx.schedule.at(Date.UTC(2090, i), "remind", i);
  },
};

async function play(patterns, crashes, { isNested = false } = {}) {
  const names = Object.keys(patterns);
  const work = async (ctx) => {
    const one = (durationMs, i) =>
      ctx.step(`${i}`, async () => {
        const result = patterns[names[ctx.key]](ctx, i);
        await ctx.sleep(durationMs);
        if (i === 1) await down();
        return typeof result === "function" ? result() : result;
      });
    const all = () => Promise.all(DURATIONS_MS.map((ms, i) => one(ms, i).catch(() => "failed")));
    const results = await (isNested
      ? ctx.step("all", () => all().then(down)).catch(String)
      : all());
    await ctx.sleep(10_000);
    const scheduled = ctx.schedule.list().map(({ id, args }) => [id, args]);
    return structuredClone({
      ...ctx.state,
      results,
      scheduled,
      rows: await ctx.tables.rows.list(),
    });
  };
  const { mesh } = await start(work, { definition, kinds: { sink } });
  for (const key of names.keys()) await mesh.get("job", `${key}`, { oneWay: true }).work();
  for (const delayMs of crashes) {
    await mesh.advance(delayMs);
    await mesh.crash();
  }
  await mesh.advance(40_000);
  const outcomes = names.map(async (name, key) => {
    const sent = await mesh.get("sink", `${key}`).all();
    return [name, { ...(await mesh.get("job", `${key}`).result()), sent }];
  });
  return Object.fromEntries(await Promise.all(outcomes));
}

test.each([false, true])("dependent changes; inside a failing step: %s", async (isNested) => {
  const undisturbed = await play(PATTERNS, [], { isNested });
  expect(undisturbed).toMatchObject({ product: { value: 720 }, "ids as keys": { next: 6 } });
  expect.soft(await play(PATTERNS, [12_000], { isNested })).toEqual(undisturbed);
  for (const crashes of [[1500], [1500, 3500, 8000]]) {
    const outcomes = await play(PATTERNS, crashes, { isNested });
    // An interrupted step sends later, as a slow one would.
    outcomes["ids that are sent"].sent.sort();
    expect.soft(outcomes, `${crashes}`).toEqual(undisturbed);
  }
});

test("an interrupted step that adds or assigns another number counts with the new one", async () => {
  const changing = (write, [first, later]) => {
    let calls = 0;
    return ({ state }, i) => void write(state, i === 0 ? (calls++ ? later : first) : 100 * i);
  };
  const add = (state, amount) => (state.value += amount);
  const patterns = {
    more: changing(add, [5, 900]),
    less: changing(add, [5, 2]),
    none: changing((state, amount) => amount && add(state, amount), [5, 0]),
    assigned: changing((state, value) => (state.value = value), [5, 7]),
  };
  for (const [name, value] of Object.entries({ more: 1901, less: 1003, none: 1001, assigned: 7 }))
    expect.soft((await play({ [name]: patterns[name] }, [1500]))[name].value, name).toBe(value);
});

test("a subscriber gets the events of failed and repeated steps once, in their first order", async () => {
  const { mesh, oneWay } = await start(
    async (ctx) => {
      const one = (i) => {
        ctx.emit("said", `${i} is number ${ctx.state.next++}`);
        return i === 0 ? ctx.sleep(100).then(down) : undefined;
      };
      ctx.emit("said", "before");
      await Promise.allSettled([0, 1, 2].map((i) => ctx.step(`${i}`, () => one(i))));
      await ctx.sleep(10_000);
      ctx.emit("said", "after");
    },
    { definition },
  );
  const heard = [];
  await mesh.subscribe("job", "a", { said: (text) => heard.push(text) });
  await oneWay.work();
  await mesh.advance(2000);
  await mesh.crashWorker("job:a");
  await mesh.advance(20_000);
  expect(heard).toEqual(["before", "0 is number 1", "1 is number 2", "2 is number 3", "after"]);
});

test("a failed attempt's change stays with an object that the action moves", async () => {
  const { mesh, oneWay, job } = await start(async (ctx) => {
    const { active, done } = Object.assign(ctx.state, { active: [], done: [] });
    const one = async (id) => {
      const item = { id, tries: 0 };
      active.push(item);
      const attempt = async ({ attempt }) => {
        item.tries++;
        await (id === 0 && attempt === 1 ? down() : ctx.sleep(1000 * id));
      };
      await ctx.step(`${id}`, attempt, { attempts: 2 });
      done.push(...active.splice(active.indexOf(item), 1));
    };
    await Promise.all([0, 1].map(one));
    await ctx.sleep(10_000);
    return done.map(({ tries }) => tries);
  });
  await oneWay.work();
  await mesh.advance(5000);
  await mesh.crash();
  await mesh.advance(20_000);
  expect(await job.result()).toEqual([2, 1]);
});

test("a long back-off keeps the variables of an attempt that has changed the state", async () => {
  const { mesh, oneWay, job } = await start(
    async (ctx) => {
      let page = 0;
      const load = ({ attempt }) => {
        while (page < 2 * attempt) ctx.state.list.push(page++);
        return attempt === 1 ? down() : undefined;
      };
      await ctx.step("load", load, { attempts: 2, backoffMs: 60_000 });
      return [...ctx.state.list];
    },
    { definition: { ...definition, idleMs: 1000 } },
  );
  await oneWay.work();
  await mesh.advance(70_000);
  expect(await job.result()).toEqual([0, 1, 2, 3]);
});

test("attempts that fail before and after another step's end each count once", async () => {
  const { mesh, oneWay, job } = await start(async (ctx) => {
    const count = () => (ctx.state.count = (ctx.state.count ?? 0) + 1);
    const retries = { attempts: 3, backoffMs: 4000 };
    await Promise.allSettled([
      ctx.step("slow", () => ctx.sleep(500).then(count)),
      ctx.step("failing", () => count() && down(), retries),
    ]);
    return ctx.state.count;
  });
  await oneWay.work();
  await mesh.advance(5000);
  await mesh.crash();
  await mesh.advance(20_000);
  expect(await job.result()).toBe(4);
});
