// Collects messages, and gives them to the app when it stops.
import { defineAgent, ready } from "../../dist/index.js";

/** Makes the states of a few hundred agents more than the journal's ring takes at once. */
const PADDING = "x".repeat(50_000);

export default defineAgent({
  init: () => ({ batch: [] }),
  receive: (state, message) => ready(state.batch.push(message)),
  stopped(state, ctx) {
    for (const item of state.batch.splice(0)) ctx.emit("item", item);
  },
  snapshot: ({ batch }) => ({ batch, padding: PADDING }),
  restore: ({ batch }) => ({ batch }),
});
