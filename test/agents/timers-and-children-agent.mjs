// Agents that have timers and children, and a state that survives: each message is `{ do: <verb>, … }`.
import { defineAgent, ready } from "../../dist/index.js";

const verbs = {
  seen: (state) => ready(state.seen),
  note: (state, { id }) => {
    state.seen.push(id);
  },
  once: (_state, { ms, id }, ctx) => {
    ctx.timers.once(ms, { do: "note", id });
  },
  every: (_state, { ms, id }, ctx) => {
    ctx.timers.every(ms, { do: "note", id });
  },
  /** Starts a timer and a child, and is still running when the mesh is frozen. */
  begin: async (state, { ms }, ctx) => {
    ctx.timers.once(ms, { do: "note", id: "begun" });
    state.children.push(ctx.spawn(child));
    await ctx.timers.sleep(ms);
  },
  spawn: (state, { kind }, ctx) => {
    state.children.push(ctx.spawn(kind === "secret" ? secret : child));
    return ready(state.children.at(-1));
  },
  watch: (_state, { who }, ctx) => {
    ctx.watch(who);
  },
  children: (state) => ready(state.children),
  dismiss: (state, _message, ctx) => {
    ctx.stop(state.children[0]);
  },
  fail: () => {
    throw new Error("told to fail");
  },
};

function perform(state, message, ctx) {
  return verbs[message.do](state, message, ctx);
}

const common = {
  init: () => ({ seen: [], children: [] }),
  snapshot: (state) => state,
  restore: (state) => state,
  receive: perform,
  signal: (state, signal) => {
    state.seen.push(`${signal.type} ${signal.reason ?? ""}`.trim());
  },
};

/** Can be restored elsewhere, because the module exports it. */
export const child = defineAgent({ ...common });
/** Cannot be restored elsewhere. */
const secret = defineAgent({ ...common });

export default defineAgent({
  ...common,
  restore(state, ctx) {
    // An agent that starts its own timers does so again after a move, and gets no others.
    if (state.seen.includes("on my own")) ctx.timers.every(10, { do: "note", id: "mine" });
    return state;
  },
});
