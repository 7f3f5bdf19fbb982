// Sites that spawn probes as children, and sensors. Garbage makes a probe or a sensor throw.
import { once } from "node:events";
import { conflict, defineAgent, ready, refuse } from "../../dist/index.js";

export const sensor = defineAgent({
  init: () => ({ handled: 0 }),
  receive(state, reading, ctx) {
    if (reading === "garbage") throw new Error("unreadable reading");
    if (reading === "stale") throw refuse("STALE", "the reading is too old");
    if (reading === "disputed")
      return conflict({ type: "STATE_DIVERGENCE", expected: 1, received: 2 });
    if (reading === "slow") return once(ctx.signal, "abort").then(() => ready());
    if (reading?.log) ctx.log.warn(reading.log);
    return ready(++state.handled);
  },
});

export const probe = { ...sensor };

export const site = defineAgent({
  init: (ctx) => ({
    probes: Array.from({ length: 4 }, (_, n) => ctx.spawn(probe, { name: `P${n}` })),
  }),
  receive(_, name, ctx) {
    ctx.spawn(probe, { name });
    return ready();
  },
});
