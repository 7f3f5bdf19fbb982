// The kind of `bulk-process.ts`.
import { defineKind, type Kind, table } from "../../index.ts";

/** Rows are numbered from 1. */
export const ledger: Kind = defineKind({
  state: () => ({ rows: 0, text: "" }),
  tables: { rows: table<number, string>() },
  actions: {
    append(ctx, count: number): number {
      for (let i = 0; i < count; i++) ctx.tables.rows.set(++ctx.state.rows, "x".repeat(200));
      return ctx.state.rows;
    },
    write(ctx, text: string): void {
      ctx.state.text = text;
    },
    first: { read: (ctx): Promise<string | undefined> => ctx.tables.rows.get(1) },
    remove: (ctx): void => ctx.destroy(),
  },
});
