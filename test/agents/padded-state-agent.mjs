// Counts its acts in a state of `BYTES` bytes. `{ prepare: true }` changes that state before T too.
import { defineAgent, ready } from "../../dist/index.js";

export default defineAgent({
  init: () => ({ prepared: 0, acts: 0, padding: "x".repeat(Number(process.env.BYTES)) }),
  receive(state, message) {
    if (message.prepare) state.prepared++;
    return ready(state.acts);
  },
  act(state, _, ctx) {
    state.acts++;
    ctx.emit("acted");
  },
  snapshot: (state) => state,
  restore: (state) => state,
});
