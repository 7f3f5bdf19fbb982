// Stored agents that read the time and send a message when they act: fixed ones, and named ones.
import { defineAgent, defineKind, ready } from "../../dist/index.js";
import "./collect-garbage.mjs";

const stored = { snapshot: (state) => state, restore: (snapshot) => snapshot };

function act(state, { round }, ctx) {
  state.lateMs = ctx.clock.nowMs() - ctx.envelope.operation.arrivalMs;
  ctx.tell(ctx.self, { opened: round });
}

export const valve = defineAgent({
  ...stored,
  init: () => ({ lateMs: 0.5 }),
  receive: () => ready(),
  act,
});

export const awaitingValve = defineAgent({
  ...stored,
  init: () => ({ lateMs: 0.5 }),
  receive: async () => ready(),
  async act(state, message, ctx) {
    await ctx.timers.sleep(0);
    act(state, message, ctx);
  },
});

export const lamp = defineKind({
  state: () => ({ round: 0 }),
  actions: {
    set: (ctx, round) => (ctx.state.round = round),
    fade: { prepare: (_ctx, round) => round, act: (ctx, round) => (ctx.state.round = round) },
  },
});
