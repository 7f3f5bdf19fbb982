import { defineKind } from "../../dist/index.js";

export const writer = defineKind({
  state: () => ({ last: "" }),
  actions: {
    async say(ctx, prompt) {
      ctx.state.last = (await ctx.llm.complete(prompt)).text;
      return ctx.state.last;
    },
    async *talk(ctx, prompt) {
      for await (const { text } of ctx.llm.stream(prompt)) yield text;
    },
  },
});
