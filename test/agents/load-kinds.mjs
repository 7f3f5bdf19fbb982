// Heavy work, and agents that see how much of it their worker has done.
import { appendFileSync, existsSync } from "node:fs";
import { defineKind, table } from "../../dist/index.js";

/** Of this worker. */
const scene = { turns: 0, gate: undefined, isSeen: false, isAdded: false, checks: 0 };

function compute(ms) {
  const endMs = performance.now() + ms;
  while (performance.now() < endMs);
}

/** The twentieth turn lasts until the gate's file exists. Once the work was seen, the rest of it takes no time. */
function work() {
  if (++scene.turns === 20)
    while (!existsSync(scene.gate)) appendFileSync(`${scene.gate}.reached`, "");
  if (!scene.isSeen) compute(5);
}

export const job = defineKind({
  state: () => ({}),
  actions: {
    create: (ctx) => void Object.assign(ctx.state, { exists: true }),
    work,
    relay: (ctx) => ctx.get(job, `${ctx.key} child`).work(),
    fanOut(ctx, prefix, count, action) {
      for (let i = 0; i < count; i++) ctx.get(job, `${prefix}${i}`, { oneWay: true })[action]();
    },
    compute: (_ctx, ms) => compute(ms),
    hang(_ctx, log) {
      appendFileSync(log, "hang\n");
      compute(Number.POSITIVE_INFINITY);
    },
  },
});

export const counter = defineKind({
  state: () => ({ count: 0 }),
  actions: {
    add(ctx) {
      compute(0.2);
      scene.isAdded = true;
      return ++ctx.state.count;
    },
    count: (ctx) => ctx.state.count,
    /** Keeps its mailbox from ever being empty, until another agent has been added to. */
    spin(ctx) {
      if (!scene.isAdded) ctx.get(counter, ctx.key, { oneWay: true }).spin();
    },
    fanOut(ctx, agents) {
      for (let i = 0; i < agents; i++) ctx.get(counter, String(i), { oneWay: true }).add();
    },
  },
});

export const bystander = defineKind({
  state: () => ({ calls: 0 }),
  actions: {
    begin: (_ctx, gate) => void Object.assign(scene, { turns: 0, gate, isSeen: false }),
    see(ctx) {
      ctx.state.calls++;
      scene.isSeen = true;
      return scene.turns;
    },
    note: (_ctx, log) => appendFileSync(log, "bystander\n"),
    checks: () => scene.checks,
  },
});

/** Counts the agents of a tree of awaited calls, whose levels have these widths. */
export const branch = defineKind({
  state: () => ({}),
  actions: {
    async count(ctx, [width = 0, ...rest]) {
      const child = (_, i) => ctx.get(branch, `${ctx.key}.${i}`).count(rest);
      const counts = await Promise.all(Array.from({ length: width }, child));
      return counts.reduce((sum, count) => sum + count, 1);
    },
    /** Counts the agents of a chain with these keys. */
    follow: async (ctx, [next, ...rest]) =>
      1 + (next === undefined ? 0 : await ctx.get(branch, next).follow(rest)),
  },
});

export const document = defineKind({
  state: () => ({ owner: "" }),
  index: ({ owner }) => ({ owner }),
  allow(ctx) {
    scene.checks++;
    return ctx.state.owner === ctx.caller.user.id;
  },
  actions: { give: (ctx, owner) => void Object.assign(ctx.state, { owner }) },
});

export const ledger = defineKind({
  state: () => ({ entries: 0 }),
  tables: { entries: table() },
  actions: {
    async add(ctx) {
      ctx.tables.entries.set(++ctx.state.entries, true);
      return `${ctx.state.entries} entries, ${(await ctx.tables.entries.list()).length} rows`;
    },
    close: (ctx) => ctx.destroy(),
  },
});
