// A stored fixed agent that counts its acts.
import { defineAgent, ready } from "../../dist/index.js";

export const pump = defineAgent({
  init: () => ({ doses: 0 }),
  receive: (state) => ready(state.doses),
  act: (state) => void state.doses++,
  snapshot: (state) => state,
  restore: (state) => state,
});
