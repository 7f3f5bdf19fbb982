// One agent counts the tokens of all of a user's threads. The one-way call commits with the answer, so a crash neither
// loses nor repeats it. Answers that have already begun can exceed the quota. The user's id comes from the thread's
// key, because a call from your server has no `ctx.caller.user`.
import { defineKind, refuse } from "mesh-30k";
import { defineChat } from "mesh-30k/ai";
import { model } from "./models.js";

const MIN_TOKENS = 500;
const ownerOf = ({ key }) => key.split(".")[0];

export const account = defineKind({
  state: () => ({ tokensLeft: 100_000 }),
  actions: {
    tokensLeft: { read: ({ state }) => state.tokensLeft },
    spend({ state }, tokens) {
      state.tokensLeft -= tokens;
    },
  },
});

export const thread = defineChat({
  allow: (ctx) => ownerOf(ctx) === ctx.caller.user.id,
  async respond(ctx) {
    if ((await ctx.get(account, ownerOf(ctx)).tokensLeft()) <= 0)
      throw refuse("QUOTA", "your plan is used up");
    return { model };
  },
  onAnswer(ctx, { message, usage }) {
    // A request that was stopped reports no usage, so every answer costs a minimum.
    if (message.parts.length > 0)
      ctx
        .get(account, ownerOf(ctx), { oneWay: true })
        .spend(Math.max(MIN_TOKENS, usage.totalTokens));
  },
});
