import { defineAgent, ready } from "../../dist/index.js";

const levels = new BroadcastChannel("levels");
levels.unref();

export const dimmer = defineAgent({
  init: () => ({}),
  receive(_state, { level, waits }, ctx) {
    // On its first node, the dimmer takes no further message.
    if (waits) return ctx.timers.sleep(600_000);
    levels.postMessage(level);
    return ready();
  },
});

export const panel = defineAgent({
  init: () => ({}),
  receive(_state, messages, ctx) {
    for (const { level, durable } of messages) ctx.tell(ctx.find(dimmer), { level }, { durable });
    return ready();
  },
});
