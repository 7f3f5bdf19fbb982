// A kind whose actions fail, refuse and wait, for the reports that an operator reads.
import { defineKind, refuse, table } from "mesh-30k";

export const cart = defineKind({
  state: () => ({ isBroken: true }),
  tables: { items: table() },
  actions: {
    view: { read: (ctx) => ctx.state },
    checkout(ctx) {
      if (ctx.state.isBroken) throw new Error("no card");
    },
    repair(ctx) {
      ctx.state.isBroken = false;
    },
    decline() {
      throw refuse("EMPTY", "nothing to pay");
    },
    add: (ctx, bytes) => ctx.tables.items.set(1, "x".repeat(bytes)),
    pay: (ctx) => ctx.step("charge", () => Promise.reject(new Error("declined")), { attempts: 1 }),
    plan: (ctx) => ctx.schedule.after(3_600_000, "checkout"),
    hold: (ctx) => new Promise((resolve) => ctx.signal.addEventListener("abort", resolve)),
  },
});
