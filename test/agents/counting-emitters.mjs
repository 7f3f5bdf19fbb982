import { defineAgent, ready } from "../../dist/index.js";

/** Emits the next `count` numbers, each with `padding` characters. */
export const counter = defineAgent({
  init: () => ({ last: 0 }),
  receive(state, { count = 0, padding = 0 }, ctx) {
    for (let i = 0; i < count; i++) ctx.emit("counted", [++state.last, "x".repeat(padding)]);
    return ready(state.last);
  },
  snapshot: (state) => state,
  restore: (state) => state,
});
