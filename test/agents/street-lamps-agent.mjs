// Stored lamps that fail in each way on request. "corrupt" stores a state that `restore` rejects.
import { conflict, defineAgent, ready } from "../../dist/index.js";

export const lamp = defineAgent({
  init: () => ({ level: 0 }),
  snapshot: (state) => state,
  restore(saved) {
    if (saved.isCorrupt) throw new Error("<i>level</i> is unreadable");
    return saved;
  },
  async receive(state, message, ctx) {
    if (message === "fail") throw new Error("<b>bulb</b> is broken");
    if (message === "exit") process.exit(1);
    if (message === "conflict") return conflict({ type: "OTHER", expected: 1, received: 2 });
    if (message === "corrupt") state.isCorrupt = true;
    if (message?.level !== undefined) state.level = message.level;
    if (message?.slowAt === state.level) await ctx.timers.sleep(40);
    if (message?.failAt === state.level) throw new Error("too dim");
    return ready(state.level);
  },
});

export const post = lamp;
