// Two agents that keep something outside their snapshots: a stash, and a loop that waits in a timer.
import { defineAgent, ready } from "../../dist/index.js";

export const door = defineAgent({
  init: () => ({ isLocked: false, seen: [] }),
  snapshot: ({ seen }) => seen,
  restore: (seen) => ({ isLocked: false, seen }),
  receive(state, message, ctx) {
    if (message === "get") return ready(state.seen);
    if (message === "lock") state.isLocked = true;
    else if (state.isLocked) ctx.stash();
    else state.seen.push(message);
  },
});

function beginLoop(state, ctx) {
  ctx.tell(ctx.self, "poll");
  return state;
}

/** After "end", each loop counts itself once. */
export const poller = defineAgent({
  init: (ctx) => beginLoop({ isEnding: false, loops: 0 }, ctx),
  snapshot: (state) => state,
  restore: beginLoop,
  receive(state, message, ctx) {
    if (message === "get") return ready(state.loops);
    if (message === "end") {
      state.isEnding = true;
      // Timers fire in the order of their times, so this one follows each loop's.
      ctx.timers.once(1000, "ended");
    } else if (message === "ended") ctx.emit("loops", state.loops);
    else if (state.isEnding) state.loops++;
    else ctx.timers.once(500, "poll");
  },
});
