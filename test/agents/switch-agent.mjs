// A stored switch that lists the events at which it has acted. The agent that an event names refuses it, or throws.
import { defineAgent, ready, refuse } from "../../dist/index.js";

export const relay = defineAgent({
  capabilities: ["open,close"],
  init: () => ({ acts: [] }),
  receive(state, event, ctx) {
    if (event?.refusedBy === ctx.name) return refuse("LOCKED", "locked out");
    if (event?.failsAt === ctx.name) throw new Error("jammed");
    return ready(state.acts);
  },
  act: (state, event) => void state.acts.push(event),
  snapshot: (state) => state,
  restore: (state) => state,
});
