// A stored charger that lists the events at which it has acted.
import { defineAgent, ready } from "../../dist/index.js";

export const charger = defineAgent({
  init: () => ({ acts: [] }),
  receive: (state) => ready(state.acts),
  act: (state, event) => void state.acts.push(event),
  snapshot: (state) => state,
  restore: (state) => state,
});
