import { tool } from "ai";
import { addMessage, CHAT_ACTIONS, defineChat } from "mesh-30k/ai";
import { z } from "zod";
import { scriptedModel } from "./scripted-model.js";

export { account } from "./accounts.js";

// For a real model, replace the next line with one of these, and set ANTHROPIC_API_KEY or OPENAI_API_KEY:
//   const model = (await import("@ai-sdk/anthropic")).anthropic("claude-sonnet-4-5");
//   const model = (await import("@ai-sdk/openai")).openai("gpt-5");
// For a model that needs no key, see node_modules/mesh-30k/docs/language-models.md#a-model-on-your-machine.
const model = scriptedModel;

const weather = tool({
  description: "The weather in a city",
  inputSchema: z.object({ city: z.string() }),
  execute: ({ city }) => `sunny in ${city}`,
});

const pay = tool({
  description: "Pays a bill",
  inputSchema: z.object({ euros: z.number().positive() }),
  needsApproval: true,
  // Give a real bank `toolCallId` as its idempotency key.
  execute({ euros }, { toolCallId }) {
    console.log(`paying ${euros} euros (${toolCallId})`);
    return `paid ${euros} euros`;
  },
});

const remind = (ctx) =>
  tool({
    description: "Reminds the user later",
    inputSchema: z.object({ seconds: z.number().positive(), note: z.string() }),
    execute({ seconds, note }) {
      ctx.schedule.after(seconds * 1000, "remind", note);
      return "scheduled";
    },
  });

// A thread's key is its owner's name, a dot, and an id.
export const thread = defineChat({
  state: (key) => ({ owner: key.split(".")[0] }),
  index: ({ owner, chat }) => ({ owner, title: chat.title, updatedMs: chat.updatedMs }),
  // The list of threads asks without an action.
  allow: (ctx, { action = "view" }) =>
    ctx.state.owner === ctx.caller.user.id && [...CHAT_ACTIONS, "remove"].includes(action),
  respond: (ctx) => ({
    model,
    instructions: `You are the assistant of ${ctx.state.owner}.`,
    tools: { weather, pay, remind: remind(ctx) },
  }),
  actions: {
    remind: (ctx, note) => addMessage(ctx, `Reminder: ${note}`),
    remove: { interrupts: true, run: (ctx) => ctx.destroy() },
  },
});
