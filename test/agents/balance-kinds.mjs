// An account with a balance, rows and a schedule, for the tests of restores and repairs.
import { defineKind, table } from "../../dist/index.js";

export const account = defineKind({
  state: () => ({ balance: 0, owner: "" }),
  tables: { notes: table() },
  index: ({ owner }) => ({ owner }),
  actions: {
    add: (ctx, amount) => (ctx.state.balance += amount),
    open(ctx, owner, amount) {
      ctx.state = { balance: amount, owner };
      ctx.tables.notes.set("address", `${owner}'s street`);
      ctx.schedule.after(1e10, "add", 1);
    },
    address: (ctx) => ctx.tables.notes.get("address"),
    wait: (_ctx, ms) => new Promise((resolve) => setTimeout(resolve, ms)),
  },
});
