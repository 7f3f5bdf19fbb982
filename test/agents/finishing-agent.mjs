// A job stops itself when it is told to, and has a snapshot hook. A pump counts its messages, and has none.
import { defineAgent, ready } from "../../dist/index.js";

export const job = defineAgent({
  init: () => ({}),
  snapshot: (state) => state,
  restore: (state) => state,
  receive(_, message, ctx) {
    if (message === "finish") ctx.stop();
    return ready();
  },
});

export const pump = defineAgent({
  init: () => ({ handled: 0 }),
  receive: (state) => ready(++state.handled),
});
