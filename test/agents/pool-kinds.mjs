// A kind whose agents do what the devices and services of `test/support/three-fleets.ts` do.
import { setTimeout as sleep } from "node:timers/promises";
import { conflict, defineKind } from "../../dist/index.js";

const actions = {
  async work(ctx) {
    if (ctx.state.delayMs > 0) await sleep(ctx.state.delayMs, undefined, { signal: ctx.signal });
    if (ctx.state.fails) throw new Error("out of paper");
    return ctx.state.disagrees ? conflict({ type: "DATA_CONTRADICTION" }) : "done";
  },
  double: (_ctx, number) => 2 * number,
  behave(ctx, behavior) {
    ctx.state = behavior;
  },
};

export const clerk = defineKind({ state: () => ({}), actions });
/** Unloaded soon after each call. */
export const temp = defineKind({ state: () => ({ calls: 0 }), idleMs: 200, actions });
