// Bakes the ordered bread and rejects any other order.
import { conflict, defineAgent, ready } from "mesh-30k";

export default defineAgent({
  capabilities: ["bake"],
  init: () => ({ baked: 0 }),
  async receive(state, { loaves }, ctx) {
    if (loaves > 100)
      return conflict({ type: "DATA_CONTRADICTION", expected: "at most 100", received: loaves });
    await ctx.timers.sleep(loaves);
    state.baked += loaves;
    return ready({ loaves, by: ctx.address });
  },
});
