// Kinds with an index, a table, a schedule and steps, for the tests of the tools that show them.
import { defineKind, event, table } from "../../dist/index.js";

export const order = defineKind({
  state: () => ({ total: 0, label: "" }),
  index: ({ total, label }) => ({ total, label }),
  tables: { notes: table() },
  events: { placed: event() },
  actions: {
    async place(ctx, total, label) {
      Object.assign(ctx.state, { total, label });
      await ctx.tables.notes.set(1, label);
      ctx.schedule.after(3_600_000, "touch");
    },
    touch() {},
    total: { read: (ctx) => ctx.state.total },
    nap: (ctx, ms) => ctx.sleep(ms),
    both: { prepare() {}, act() {} },
    async *lines() {
      yield* [1, 2, 3];
    },
    fail() {
      throw new RangeError("declined");
    },
    failLater: (ctx) => void ctx.schedule.after(1, "fail"),
    pay: (ctx) =>
      ctx.step(
        "charge",
        ({ attempt }) => {
          if (attempt === 1) throw new Error("busy");
        },
        { attempts: 2, backoffMs: 1 },
      ),
    approve(ctx) {
      ctx.progress = "asked <b>Ada</b>";
      return ctx.step("manager", () => new Promise(() => {}));
    },
    describe: async (ctx) => (await ctx.llm.complete("say 2 words")).text,
    async delegate(ctx) {
      await ctx.get("clerk", "asked").greet();
      await ctx.get("clerk", "told", { oneWay: true }).greet();
    },
  },
});

export const clerk = defineKind({ state: () => ({}), actions: { greet() {} } });
