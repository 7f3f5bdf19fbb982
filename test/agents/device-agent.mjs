// Stands for a device whose presence, clock and act report the test dictates.
import { ready } from "../../dist/index.js";

export default {
  capabilities: ["light"],
  init: () => ({ report: undefined, acts: 0 }),
  receive(state, message, ctx) {
    const { presence, queueDepth, aheadMs, report } = message ?? {};
    if (presence !== undefined) ctx.remote.setPresence(presence);
    if (queueDepth !== undefined) ctx.remote.setQueueDepth(queueDepth);
    const nowMs = ctx.clock.nowMs();
    if (aheadMs !== undefined) ctx.remote.exchanged(nowMs, nowMs + aheadMs, nowMs + aheadMs, nowMs);
    if (report !== undefined) state.report = report;
    if (state.report === "not at all") ctx.remote.actedAt(undefined);
    return ready({ acts: state.acts, localArrivalMs: ctx.envelope.operation?.localArrivalMs });
  },
  async act(state, _message, ctx) {
    state.acts++;
    ctx.remote.actedAt(undefined);
    if (state.report === "never") await ctx.timers.sleep(60_000);
    if (typeof state.report === "number")
      ctx.remote.actedAt(ctx.envelope.operation.arrivalMs + state.report);
  },
};
