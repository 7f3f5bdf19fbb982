// Named agents that pay each other through the same journal as the accounts of `ledger-agents.mjs`.
import { defineKind } from "../../dist/index.js";

export const wallet = defineKind({
  state: () => ({ money: 0, paid: 0 }),
  actions: {
    pay(ctx, to) {
      ctx.state.money--;
      ctx.state.paid++;
      ctx.get("wallet", to, { oneWay: true }).credit();
    },
    credit: (ctx) => void ctx.state.money++,
    report: (ctx) => ({ ...ctx.state }),
  },
});
