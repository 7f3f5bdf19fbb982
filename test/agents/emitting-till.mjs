// A stored till that emits each sale, and answers or refuses with all its sales.
import { defineAgent, ready, refuse } from "../../dist/index.js";

export const till = defineAgent({
  init: () => ({ sales: [] }),
  receive(state, { sale, refuses }, ctx) {
    if (sale !== undefined) {
      state.sales.push(sale);
      ctx.emit("sold", sale);
    }
    return refuses ? refuse("CLOSED", state.sales.join()) : ready(state.sales);
  },
  stopped: (_state, ctx) => ctx.emit("closed", "closed"),
  snapshot: (state) => state,
  restore: (state) => state,
});
