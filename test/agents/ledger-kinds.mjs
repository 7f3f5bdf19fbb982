// A kind that uses every part of the store: states of any size, table rows and an index.
import { defineKind, table } from "../../dist/index.js";

export const ledger = defineKind({
  state: () => ({ count: 0, group: "none", text: "" }),
  tables: { lines: table() },
  index: ({ group }) => ({ group }),
  actions: {
    /** Assigns `fields`, and sets each of `rows`, or deletes it if its value is null. */
    change(ctx, fields, rows = []) {
      Object.assign(ctx.state, fields);
      for (const [key, value] of rows)
        if (value === null) ctx.tables.lines.delete(key);
        else ctx.tables.lines.set(key, value);
      return ++ctx.state.count;
    },
    close: (ctx) => ctx.destroy(),
    view: { read: (ctx) => ctx.state },
    line: { read: (ctx, key) => ctx.tables.lines.get(key) },
    lines: { read: (ctx) => ctx.tables.lines.list() },
  },
});
