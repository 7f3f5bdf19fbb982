// Accounts, and orders whose workflow pays into one. SHOP_VERSION chooses the release: 2 stores a different shape.
import { defineKind, event } from "../../dist/index.js";

const version = Number(process.env.SHOP_VERSION ?? 1);
const idsOf = (state) => (version === 1 ? state.ids : state.book.entries);

export const account = defineKind({
  version,
  state: () => (version === 1 ? { ids: [] } : { book: { entries: [] } }),
  migrate: (old) => ({ book: { entries: old.ids } }),
  events: { added: event() },
  actions: {
    deposit(ctx, id) {
      idsOf(ctx.state).push(id);
      ctx.emit("added", id);
    },
    ids: { read: (ctx) => idsOf(ctx.state) },
    /** Keeps the worker from answering the main thread, which lengthens the short phases of a handover. */
    compute(_ctx, ms) {
      for (const endMs = performance.now() + ms; performance.now() < endMs;);
    },
  },
});

export const order = defineKind({
  state: () => ({ status: "open" }),
  actions: {
    async pay(ctx, accountKey, sleepMs) {
      await ctx.step("charge", () => ctx.key);
      await ctx.sleep(sleepMs);
      await ctx.get("account", accountKey, { timeoutMs: 120_000 }).deposit(ctx.key);
      ctx.state.status = "paid";
    },
    status: { read: (ctx) => ctx.state.status },
  },
});
