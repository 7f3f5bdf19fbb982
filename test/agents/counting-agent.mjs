// A counter with a snapshot: "add" adds one, "fail" throws, "hang" never answers in time, anything else reads.
import { defineAgent, ready } from "../../dist/index.js";

export default defineAgent({
  init: () => ({ total: 0 }),
  snapshot: (state) => state,
  restore: (saved) => saved,
  async receive(state, message, ctx) {
    if (message === "add") state.total++;
    if (message === "fail") throw new Error("<b>pump</b> is stuck");
    if (message === "hang") await ctx.timers.sleep(2_000);
    return ready(state.total);
  },
});
