// Runs generated workflows (test/support/workflows.ts). Each effect carries all that its action had seen when it began.
import { appendFileSync, existsSync } from "node:fs";
import { BUILT_IN } from "../../dist/base/api/named/ai-port.js";
import { defineKind, table } from "../../dist/index.js";

/** The outside world. Real nodes share a file instead, and are calm once the file's ".calm" exists. */
export const world = { effects: [], random: Math.random, isCalm: false };
const file = process.env.WORKFLOW_EFFECTS;
const note = (effect) =>
  file
    ? appendFileSync(file, `${JSON.stringify({ ...effect, pid: process.pid, atMs: Date.now() })}\n`)
    : world.effects.push(effect);
const happens = (chance) =>
  world.random() < chance && !(file ? existsSync(`${file}.calm`) : world.isCalm);

export class Outage extends Error {}
/** An error outside steps, which no `catch` of a workflow takes. */
class Bug extends Error {}

export const ledger = defineKind({
  state: () => ({ count: 0 }),
  tables: { lines: table() },
  actions: {
    add(ctx, line) {
      if (happens(0.15)) throw new Error("the ledger is locked");
      ctx.tables.lines.set(++ctx.state.count, line);
      return ctx.state.count;
    },
    lines: { read: async (ctx) => (await ctx.tables.lines.list()).map(([, line]) => line) },
    /** Another value each time. */
    rate: { read: () => Math.floor(world.random() * 1000) },
  },
});

export const order = defineKind({
  state: () => ({ results: [], begun: {}, ended: [] }),
  tables: { ends: table() },
  actions: {
    later: (ctx, program) => ctx.schedule.after(0, "work", program),
    async work(ctx, program) {
      const seen = {};
      await sequence(ctx, seen, program, "");
      ctx.state.results.push({ ...seen });
      return ctx.state.results.length;
    },
    /** It is no run, so its dead letter is its message. */
    async failLater() {
      while (!existsSync(`${file}.fail`)) await new Promise((resolve) => setTimeout(resolve, 20));
      throw new Bug("a bug");
    },
    failUntilCalm(ctx) {
      if (happens(1)) throw new Bug("a bug");
      ctx.state.results.push("done");
    },
    cancel: { interrupts: true, run: (ctx) => ctx.state.results.length },
    results: { read: (ctx) => ctx.state.results },
    changes: {
      read: async ({ state: { begun, ended }, tables }) => ({
        begun,
        ended,
        rows: await tables.ends.list(),
      }),
    },
  },
});

async function sequence(ctx, seen, nodes, path) {
  for (const [i, node] of nodes.entries()) await NODES[node.type](ctx, seen, node, `${path}/${i}`);
}

async function observe(seen, at, promise) {
  try {
    seen[at] = await promise;
    return seen[at];
  } catch (error) {
    seen[at] = `${error instanceof Outage} ${error.code} ${error.message}`;
    throw error;
  }
}

const rate = (ctx, seen, at) => observe(seen, at, ctx.get(ledger, ctx.key).rate());

const NODES = {
  step(ctx, seen, { ms, attempts }, at) {
    const before = { ...seen };
    const work = async ({ id }) => {
      note({ order: ctx.key, at, id, seen: before });
      if (ms > 0) await ctx.sleep(world.random() * ms);
      if (happens(0.25)) throw new Outage(`outage ${world.random()}`);
      return { step: world.random() };
    };
    // One name for all, so that only the order tells them apart.
    return observe(seen, at, ctx.step("effect", work, { attempts, backoffMs: 20 }));
  },
  /** It changes a value of its own when it begins, and shared ones when it succeeds. */
  tool(ctx, seen, { ms }, at) {
    const { state } = ctx;
    const before = { ...seen };
    const work = async ({ id }) => {
      note({ order: ctx.key, at, id, seen: before });
      state.begun[at] = (state.begun[at] ?? 0) + 1;
      if (ms > 0) await ctx.sleep(world.random() * ms);
      if (happens(0.25)) throw new Outage(`outage ${world.random()}`);
      const number = state.ended.push(at);
      ctx.tables.ends.set(number, at);
      return { step: world.random(), number };
    };
    return observe(seen, at, ctx.step("tool", work, { [BUILT_IN]: true }));
  },
  call(ctx, seen, _, at) {
    const line = { order: ctx.key, at, seen: { ...seen } };
    const added = ctx.get(ledger, ctx.key).add(line);
    return observe(
      seen,
      at,
      added.then((call) => ({ call })),
    );
  },
  read: (ctx, seen, _, at) => rate(ctx, seen, at),
  sleep: (ctx, seen, { ms }, at) =>
    observe(
      seen,
      at,
      ctx.sleep(ms).then(() => "slept"),
    ),
  bug() {
    if (happens(0.4)) throw new Bug("a bug");
  },
  async branch(ctx, seen, { arms }, at) {
    const arm = (await rate(ctx, seen, at)) % 2;
    await sequence(ctx, seen, arms[arm], `${at}.${arm}`);
  },
  async loop(ctx, seen, { arms }, at) {
    for (let left = (await rate(ctx, seen, at)) % 3; left > 0; left--)
      await sequence(ctx, seen, arms[0], `${at}.${left}`);
  },
  async catch(ctx, seen, { arms, rethrows }, at) {
    try {
      await sequence(ctx, seen, arms[0], `${at}.try`);
    } catch (error) {
      if (error instanceof Bug) throw error;
      await sequence(ctx, seen, arms[1], `${at}.catch`);
      if (rethrows) throw error;
    }
  },
  race(ctx, seen, { arms }, at) {
    const racers = arms.map((arm, i) => sequence(ctx, seen, arm, `${at}.${i}`).then(() => i));
    return observe(seen, at, Promise.race(racers));
  },
  all: (ctx, seen, { arms }, at) =>
    Promise.all(arms.map((arm, i) => sequence(ctx, seen, arm, `${at}.${i}`))),
};
