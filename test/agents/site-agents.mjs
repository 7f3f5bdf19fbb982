// A hub and its sensors, which keep the messages that they get.
import { existsSync } from "node:fs";
import { defineAgent, ready } from "mesh-30k";

export const sensor = defineAgent({
  async init(ctx) {
    if (ctx.args?.initMs) await ctx.timers.sleep(ctx.args.initMs);
    if (ctx.args?.exits) process.exit(1);
    if (ctx.args?.breaksWith && existsSync(ctx.args.breaksWith)) throw new Error("no such probe");
    if (ctx.args?.greets) ctx.tell(ctx.args.greets, "hello");
    return { seen: [] };
  },
  async receive(state, message, ctx) {
    if (message === "read") return ready({ seen: state.seen, args: ctx.args, ref: ctx.self });
    if (message === "crash") throw new Error("crash");
    if (message === "hang") for (;;);
    if (message?.watch) return void ctx.watch(message.watch);
    if (message?.workMs) await ctx.timers.sleep(message.workMs);
    if (message?.pass) return void ctx.tell(message.pass, message.message);
    if (message?.alarm) return void ctx.emit("alarm");
    if (!message?.workMs) state.seen.push(message);
  },
  signal: (state, signal) => void state.seen.push(signal),
  snapshot: (state) => state,
  restore: (state) => state,
});

export const hub = defineAgent({ ...sensor });
