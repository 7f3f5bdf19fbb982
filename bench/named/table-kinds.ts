import { defineKind, type Kind, table } from "../../index.ts";

const LINE = "a line of a history, about fifty characters long";

/** The kind of the benchmarks of tables and steps. */
export const history: Kind = defineKind({
  state: () => ({ count: 0 }),
  tables: { lines: table<number, string>() },
  actions: {
    append(ctx, rows: number) {
      for (let i = 0; i < rows; i++) ctx.tables.lines.set(++ctx.state.count, LINE);
    },
    lastKey: async (ctx) => (await ctx.tables.lines.list({ reverse: true, limit: 1 }))[0][0],
    add: (ctx) => ++ctx.state.count,
    async steps(ctx, steps: number) {
      for (let i = 0; i < steps; i++) ctx.state.count += await ctx.step(`step ${i}`, async () => 1);
      return ctx.state.count;
    },
  },
});

/** The kind of the benchmarks of `find` and of a change in a list. */
export const order: Kind = defineKind({
  state: () => ({ status: "paid" }),
  index: (state) => state,
  actions: {
    set(ctx, status: string) {
      ctx.state.status = status;
    },
  },
});

const threadKind = (): Kind =>
  defineKind({
    state: () => ({ owner: "nobody", updates: 0 }),
    index: (state) => state,
    actions: { touch: (ctx) => ++ctx.state.updates },
  });

/** Two equal kinds, of which only the first has open lists. */
export const listed: Kind = threadKind();
export const unlisted: Kind = threadKind();
