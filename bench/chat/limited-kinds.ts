import { createOpenAI } from "@ai-sdk/openai";
import { defineChat } from "../../features/ai/index.ts";
import type { Kind } from "../../index.ts";

/** Asks the endpoint whose URL is the body of the request. */
export const thread: Kind = defineChat({
  respond: (_, { body }) => ({
    model: createOpenAI({ baseURL: body as string, apiKey: "none" }).chat("mock"),
  }),
}) as Kind;
