// Voters ask a model for their opinions, and keep them secret until all publish them at one moment.
import { defineKind } from "mesh-30k";

const TRADES = ["baker", "nurse", "farmer", "student", "driver", "teacher", "painter"];

export const voter = defineKind({
  state: () => ({ persona: "", secret: null, vote: null }),
  // Voters that have answered early must still be loaded when the last one has.
  idleMs: 86_400_000,
  actions: {
    register(ctx, number) {
      ctx.state.persona = `a ${TRADES[number % TRADES.length]} aged ${18 + (number % 61)}`;
    },
    async consider(ctx, question) {
      ctx.state.secret = null;
      const system = `You are ${ctx.state.persona}. Answer with one word: yes or no.`;
      const { text } = await ctx.llm.complete({ system, prompt: question });
      ctx.state.secret = /\b(yes|no)\b/i.exec(text)?.[1].toLowerCase() ?? "undecided";
    },
    // A voter whose request failed, as when the budget is spent, abstains.
    publish: (ctx) => (ctx.state.vote = ctx.state.secret ?? "abstained"),
  },
});
