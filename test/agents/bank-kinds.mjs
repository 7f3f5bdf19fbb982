// Accounts that number their transfers, so that a test can tell exactly which ones took effect, and how often.
import { defineKind, event } from "../../dist/index.js";

/** Its state is too large for the journal. */
const LARGE = "0";

export const account = defineKind({
  state: (key) => ({ sent: [], received: [], ballast: key === LARGE ? "x".repeat(70_000) : "" }),
  idleMs: 40,
  actions: {
    read: ({ state: { sent, received } }) => ({ sent, received }),
    scheduled: (ctx) => ctx.schedule.list().length,
    deposit: (ctx, id) => void ctx.state.received.push(id),
    pay: (ctx, id, to) => ctx.get(account, to, { oneWay: true }).deposit(id),
    transfer(ctx, id, to) {
      ctx.state.sent.push(id);
      this.pay(ctx, id, to);
    },
    async slowTransfer(ctx, id, to) {
      this.transfer(ctx, id, to);
      await ctx.sleep(2);
    },
    scheduledTransfer(ctx, id, to) {
      ctx.state.sent.push(id);
      ctx.schedule.after(100, "pay", id, to);
    },
    refusedTransfer(ctx, id, to) {
      this.transfer(ctx, id, to);
      throw Object.assign(new Error("refused"), { code: "REFUSED" });
    },
  },
});

/** Stays loaded, so that a node that has lost it could still answer from memory. */
export const counter = defineKind({
  state: () => ({ count: 0 }),
  actions: { add: (ctx) => ++ctx.state.count, read: (ctx) => ctx.state.count },
});

/** Lists the calls of clients, and announces each. */
export const ledger = defineKind({
  state: () => ({ ids: [] }),
  events: { booked: event() },
  actions: {
    book(ctx, id) {
      ctx.state.ids.push(id);
      ctx.emit("booked", id);
    },
    ids: { read: (ctx) => ctx.state.ids },
  },
});
