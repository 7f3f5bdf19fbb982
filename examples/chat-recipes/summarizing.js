// A chat whose model gets a summary and the recent messages. The thread keeps all of them. While the summary is
// written, `stop()` and the next message wait, because nothing interrupts `onAnswer`.
import { convertToModelMessages, generateText } from "ai";
import { defineChat, durable } from "mesh-30k/ai";
import { model, tools } from "./models.js";

const MAX_RECENT = 40;

export const thread = defineChat({
  state: () => ({ summary: "", firstRecentId: "" }),
  async respond({ state }, { messages }) {
    // If an edit has deleted that message, the summary no longer applies.
    const first = messages.findIndex(({ id }) => id === state.firstRecentId);
    const instructions =
      first < 0 ? undefined : `Summary of the earlier conversation: ${state.summary}`;
    return {
      model,
      tools,
      instructions,
      messages: await convertToModelMessages(messages.slice(Math.max(0, first)), { tools }),
    };
  },
  async onAnswer(ctx) {
    const from = await ctx.tables.messageIds.get(ctx.state.firstRecentId);
    const recent = (await ctx.tables.messages.list({ from })).map(([, message]) => message);
    // Some providers refuse a conversation that does not begin with a user's message.
    const cut = recent.findIndex(
      ({ role }, index) => role === "user" && index >= recent.length - MAX_RECENT / 2,
    );
    if (recent.length <= MAX_RECENT || cut < 0) return;
    const earlier = from === undefined ? "" : ctx.state.summary;
    const prompt = `Summarize this conversation.\n${earlier}\n${JSON.stringify(recent.slice(0, cut))}`;
    ctx.state.summary = (await generateText(durable(ctx, { model, prompt }))).text;
    ctx.state.firstRecentId = recent[cut].id;
  },
});
