// Releases of one small app. `kindsOf()` is the first, which wrote `test/fixtures/declared-fields`.
import { defineKind, table } from "../../dist/index.js";

export function kindsOf({ field = "credits", ledger = "lines", more = {}, ...options } = {}) {
  const account = defineKind({
    state: () => ({ [field]: 100, ...more }),
    tables: { [ledger]: table() },
    ...options,
    actions: {
      spend(ctx, amount) {
        ctx.tables[ledger].set(ctx.state[field], amount);
        ctx.state[field] -= amount;
        return ctx.state[field];
      },
      spendIn: (ctx, delayMs, amount) => ctx.schedule.after(delayMs, "spend", amount),
      set: (ctx, values) => void Object.assign(ctx.state, values),
      get: (ctx) => ctx.state,
    },
  });
  const refund = defineKind({ actions: { run: (ctx) => ctx.step("pay", () => "paid") } });
  return { account, refund };
}
