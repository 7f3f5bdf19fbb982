// Asks a model through the AI SDK, or through ctx.llm.
import { createOpenAI } from "@ai-sdk/openai";
import { generateText } from "ai";
import { durable } from "../../dist/features/ai/index.js";
import { defineKind } from "../../dist/index.js";

export const asker = defineKind({
  state: () => ({}),
  actions: {
    async generate(ctx, baseURL, name) {
      const model = createOpenAI({ baseURL, apiKey: "k" }).chat(name);
      return (await generateText(durable(ctx, { model, prompt: "Hi" }))).text;
    },
    complete: (ctx, model) => ctx.llm.complete({ prompt: "Hi", model }),
  },
});
