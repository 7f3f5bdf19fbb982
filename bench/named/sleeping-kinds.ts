// The kinds of `sleeping-process.ts` and `year-process.ts`.
import { defineKind, type Kind, signal } from "../../index.ts";

/** Waits in a run for a time or a signal, or with a scheduled call. */
export const trial: Kind = defineKind({
  state: () => ({ isEnded: false }),
  idleMs: 1000,
  signals: { paid: signal() },
  actions: {
    async sleep(ctx, ms: number): Promise<void> {
      await ctx.step("welcome", () => ctx.key);
      await ctx.sleep(ms);
      ctx.state.isEnded = true;
    },
    async receive(ctx, ms: number): Promise<void> {
      await ctx.step("welcome", () => ctx.key);
      await ctx.receive("paid", { timeoutMs: ms });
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
