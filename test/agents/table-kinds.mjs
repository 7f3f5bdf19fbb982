import { appendFileSync, existsSync } from "node:fs";
import { defineKind, table } from "../../dist/index.js";

export const book = defineKind({
  state: () => ({ count: 0 }),
  tables: { rows: table(), other: table() },
  index: (state) => state,
  idleMs: 30,
  actions: {
    /** Sets `[key, value]`, deletes `[key]`, and then lists. */
    write(ctx, writes, options = { limit: 0 }, fails = false) {
      for (const write of writes) {
        if (write.length === 2) ctx.tables.rows.set(...write);
        else ctx.tables.rows.delete(...write);
      }
      ctx.tables.other.set(0, ++ctx.state.count);
      if (fails) throw new Error("refused");
      return ctx.tables.rows.list(options);
    },
    append: (ctx, value) => ctx.tables.rows.set(++ctx.state.count, value),
    fill(ctx, rows, bytes) {
      for (let i = 0; i < rows; i++) ctx.tables.rows.set(++ctx.state.count, "x".repeat(bytes));
    },
    async scribble(ctx, key) {
      (await ctx.tables.rows.get(key)).fill(0);
    },
    /** Adds a byte to the file `log` in a step, and a row once the file `gate` exists. */
    async work(ctx, log, gate) {
      await ctx.step("log", () => appendFileSync(log, "x"));
      while (!existsSync(gate)) await ctx.sleep(50);
      ctx.tables.rows.set(++ctx.state.count, "done");
    },
    touch: (ctx) => ++ctx.state.count,
    get: (ctx, key) => ctx.tables.rows.get(key),
    list: (ctx, options) => ctx.tables.rows.list(options),
    sizes: async (ctx) => [ctx.state.count, (await ctx.tables.rows.list()).length],
    destroy: (ctx) => ctx.destroy(),
  },
});
