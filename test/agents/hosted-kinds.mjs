// The kinds that the hosting proof adds to the starter. An account lists the ids of the calls that it has handled.
import { defineKind } from "../../dist/index.js";

export const account = defineKind({
  state: () => ({ entries: [], isOpen: false }),
  version: Number(process.env.ACCOUNT_VERSION ?? 1),
  migrate: (state) => state,
  index: (state) => ({ entries: state.entries.length }),
  allow: () => true,
  actions: {
    entries: { read: (ctx) => ctx.state.entries },
    add: (ctx, id) => void ctx.state.entries.push(id),
    addLater: (ctx, id, delayMs) => void ctx.schedule.after(delayMs, "add", id),
    open(ctx) {
      ctx.state.isOpen = true;
    },
    addIfOpen(ctx, { id }) {
      if (!ctx.state.isOpen) throw new Error("the account is not open");
      ctx.state.entries.push(id);
    },
  },
});

export const order = defineKind({
  state: () => ({}),
  allow: () => true,
  actions: {
    async place(ctx, key, sleepMs) {
      await ctx.get("account", key).add(`${ctx.key} paid`);
      await ctx.sleep(sleepMs);
      await ctx.get("account", key).add(`${ctx.key} shipped`);
    },
  },
});

const ledger = {
  state: () => ({ balance: 0, ids: [] }),
  allow: () => true,
  actions: {
    read: { read: (ctx) => ctx.state },
    pay(ctx, to, amount, id) {
      ctx.state.balance -= amount;
      ctx.state.ids.push(id);
      ctx.get("payee", to, { oneWay: true }).receive(amount, id);
    },
    receive(ctx, amount, id) {
      ctx.state.balance += amount;
      ctx.state.ids.push(id);
    },
  },
};

export const payer = defineKind({ ...ledger, idleMs: 200 });
export const payee = defineKind({ ...ledger, idleMs: 600_000 });
