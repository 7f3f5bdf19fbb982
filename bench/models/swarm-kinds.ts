import { defineKind, type Kind } from "../../index.ts";

/** Asks the model once. */
export const voter: Kind = defineKind({
  state: () => ({ vote: "" }),
  idleMs: 3_600_000,
  actions: {
    join(ctx) {
      ctx.state.vote = "none";
    },
    async vote(ctx) {
      ctx.state.vote = (await ctx.llm.complete("yes or no?")).text;
    },
  },
});
