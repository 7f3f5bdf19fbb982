// Starts its idle timer on request, and counts the messages of that timer. Tests replace the two constants in a copy.
import { defineAgent, ready } from "../../dist/index.js";

/** The delay of the idle timer that `restore` starts, ms; 0 for none. */
const RESTORED_MS = 0;
/** Whether `restore` then throws. */
const THROWS = false;

export const sensor = defineAgent({
  init: () => ({ silences: 0 }),
  receive(state, { type, delayMs }, ctx) {
    if (type === "reading") ctx.timers.idle(delayMs, { type: "silent" });
    if (type === "remind") ctx.timers.once(delayMs, { type: "reminder" });
    if (type === "silent") state.silences++;
    return ready(state.silences);
  },
  snapshot: (state) => state,
  restore(state, ctx) {
    if (RESTORED_MS > 0) ctx.timers.idle(RESTORED_MS, { type: "silent", isOfRestore: true });
    if (THROWS) throw new Error("cannot read the state");
    return state;
  },
});
