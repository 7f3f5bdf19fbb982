// A hub and its sensors, which keep the messages that they get.
import { defineAgent, ready } from "mesh-30k";

export const sensor = defineAgent({
  async init(ctx) {
    if (ctx.args?.initMs) await ctx.timers.sleep(ctx.args.initMs);
    if (ctx.args?.exits) process.exit(1);
    return { seen: [] };
  },
  async receive(state, message, ctx) {
    if (message === "read") return ready({ seen: state.seen, args: ctx.args, ref: ctx.self });
    if (message === "crash") throw new Error("crash");
    if (message?.watch) return void ctx.watch(message.watch);
    if (message?.workMs) return void (await ctx.timers.sleep(message.workMs));
    state.seen.push(message);
  },
  signal: (state, signal) => void state.seen.push(signal),
  snapshot: (state) => state,
  restore: (state) => state,
});

export const hub = defineAgent({ ...sensor });
