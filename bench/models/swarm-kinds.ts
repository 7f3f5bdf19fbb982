import { defineKind, type Kind } from "../../index.ts";
import { MAX_TOKENS, promptOf } from "./prompt.ts";

/** Asks the model once. */
export const voter: Kind = defineKind({
  state: () => ({ vote: "" }),
  idleMs: 3_600_000,
  actions: {
    join(ctx) {
      ctx.state.vote = "none";
    },
    async vote(ctx) {
      const request = { prompt: promptOf(Number(ctx.key)), maxTokens: MAX_TOKENS, temperature: 0 };
      ctx.state.vote = (await ctx.llm.complete(request)).text;
    },
  },
});
