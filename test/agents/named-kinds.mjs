// biome-ignore-all lint/suspicious/noAssignInExpressions: one-line actions
// Kinds for the tests of named agents.
import { threadId } from "node:worker_threads";
import { z } from "zod";
import { defineKind, refuse } from "../../dist/index.js";

export const notAKind = 42;

const counterActions = {
  read: (ctx) => ctx.state.count,
  add: (ctx, amount = 1) => (ctx.state.count += amount),
  who: (ctx) => ({ kind: ctx.kind, key: ctx.key, address: ctx.address, threadId }),
  async slowAdd(ctx, ms) {
    const before = ctx.state.count;
    await ctx.sleep(ms);
    ctx.state.count = before + 1;
    return ctx.state.count;
  },
  addIn: (ctx, ms, amount) => ctx.schedule.after(ms, "add", amount),
  addAt: (ctx, time, amount) => ctx.schedule.at(time, "add", amount),
  addEvery: (ctx, ms) => ctx.schedule.every(ms, "add"),
  reportIn: (ctx, ms, to) => ctx.schedule.after(ms, "report", to),
  report: (ctx, to) => ctx.get(counter, to, { oneWay: true }).add(),
  cancel: (ctx, what) => ctx.schedule.cancel(what),
  scheduled: (ctx) => ctx.schedule.list(),
  destroy: (ctx) => ctx.destroy(),
};

export const counter = defineKind({ state: () => ({ count: 0 }), actions: counterActions });

/** The same, unloaded almost at once. */
export const brief = defineKind({
  state: () => ({ count: 0 }),
  idleMs: 20,
  actions: counterActions,
});

/** Runs the function whose source it is sent. */
export const puppet = defineKind({
  state: () => ({}),
  idleMs: 200,
  actions: {
    run: (ctx, source, ...args) => new Function("refuse", `return ${source}`)(refuse)(ctx, ...args),
    read: (ctx) => ctx.state,
    rename: {
      input: z.object({ name: z.string().trim().min(1), tags: z.array(z.string()).default([]) }),
      run: (ctx, input) => (ctx.state = input),
    },
  },
});

export const stamped = defineKind({
  state: () => ({ id: Math.random() }),
  actions: { read: (ctx) => ctx.state.id },
});

export const account = defineKind({
  state: () => ({ balance: 1000, sent: 0 }),
  idleMs: 30,
  actions: {
    read: (ctx) => ctx.state,
    deposit: (ctx, amount) => void (ctx.state.balance += amount),
    transfer(ctx, to, amount) {
      ctx.get(account, to, { oneWay: true }).deposit(amount);
      ctx.state.balance -= amount;
      if (ctx.state.balance < 0) throw refuse("INSUFFICIENT_FUNDS");
      return ++ctx.state.sent;
    },
    async slowTransfer(ctx, to, amount) {
      await ctx.sleep(1);
      return this.transfer(ctx, to, amount);
    },
  },
});
