// A kind whose actions use `ctx.delegate` wrongly.
import { defineKind } from "../../dist/index.js";

export const flow = defineKind({
  state: () => ({}),
  actions: {
    async byName(ctx, kind) {
      await ctx.delegate(kind).ping();
    },
    async unawaited(ctx) {
      ctx.delegate("job");
      // This one is rejected after the first.
      await ctx.delegate("job").catch(() => {});
      await ctx.sleep(50);
    },
    ping: () => "pong",
  },
});
