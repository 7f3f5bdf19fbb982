// The named agents of the soak benchmarks.
import { defineKind, type Kind } from "../../index.ts";

/** Counts directly, in a scheduled call, or in a run. */
export const account: Kind = defineKind({
  state: () => ({ count: 0 }),
  idleMs: 1000,
  actions: {
    add: (ctx): number => ++ctx.state.count,
    addSoon: (ctx): void => void ctx.schedule.after(1, "add"),
    async addInStep(ctx): Promise<void> {
      ctx.state.count += await ctx.step("amount", () => 1);
    },
    destroy: (ctx): void => ctx.destroy(),
  },
});
