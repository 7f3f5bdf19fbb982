// A kind whose agents do what the fleet's devices and services in `test/support/three-fleets.ts` do.
import { setTimeout as sleep } from "node:timers/promises";
import { defineKind } from "../../dist/index.js";

export const clerk = defineKind({
  state: () => ({ delayMs: 0, hangs: false }),
  actions: {
    work: async (ctx) => {
      if (ctx.state.hangs) await sleep(3_600_000, undefined, { signal: ctx.signal });
      if (ctx.state.delayMs > 0) await sleep(ctx.state.delayMs);
      return ctx.key;
    },
    break: () => {
      throw new Error("out of paper");
    },
    behave: (ctx, behavior) => void Object.assign(ctx.state, behavior),
  },
});
