// The kinds of `sleeping-process.ts`.
import { defineKind, type Kind } from "../../index.ts";

/** Sleeps in a run. */
export const trial: Kind = defineKind({
  state: () => ({ isEnded: false }),
  idleMs: 1000,
  actions: {
    async sleep(ctx, ms: number): Promise<void> {
      await ctx.step("welcome", () => ctx.key);
      await ctx.sleep(ms);
      ctx.state.isEnded = true;
    },
  },
});

/** The other agent. */
export const counter: Kind = defineKind({
  state: () => ({ count: 0 }),
  actions: { add: (ctx): number => ++ctx.state.count },
});
