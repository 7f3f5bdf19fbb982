// The kinds of `sleeping-process.ts` and `year-process.ts`.
import { defineKind, type Kind } from "../../index.ts";

/** Waits in a run, or with a scheduled call. */
export const trial: Kind = defineKind({
  state: () => ({ isEnded: false }),
  idleMs: 1000,
  actions: {
    async sleep(ctx, ms: number): Promise<void> {
      await ctx.step("welcome", () => ctx.key);
      await ctx.sleep(ms);
      ctx.state.isEnded = true;
    },
    plan(ctx, ms: number): void {
      ctx.schedule.after(ms, "end");
    },
    end(ctx): void {
      ctx.state.isEnded = true;
    },
    isEnded: { read: (ctx): boolean => ctx.state.isEnded },
  },
});

/** The other agent. */
export const counter: Kind = defineKind({
  state: () => ({ count: 0 }),
  actions: { add: (ctx): number => ++ctx.state.count },
});
