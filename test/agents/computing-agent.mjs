// Computes without yielding, or in slices, and spawns children that never finish a message.
import { defineAgent, ready } from "../../dist/index.js";

const stuck = defineAgent({ init: () => ({}), receive: () => new Promise(() => {}) });

function compute(ms) {
  for (const untilMs = performance.now() + ms; performance.now() < untilMs;);
}

export default defineAgent({
  capabilities: ["work"],
  init: () => ({}),
  async receive(_, { computeMs = 0, slices = 0, spawn }, ctx) {
    compute(computeMs);
    for (let slice = 0; slice < slices; slice++) {
      await ctx.timers.sleep(0);
      compute(10);
    }
    return ready(spawn && ctx.spawn(stuck));
  },
});
