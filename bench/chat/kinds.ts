import { setTimeout as delay } from "node:timers/promises";
import { addMessage, defineChat, type RespondOptions } from "../../ai/index.ts";
import type { Kind } from "../../index.ts";

/** Longer than a watch's round trip, so that each token is an update of its own, ms. */
const TOKEN_MS = 2;

/** Answers with as many tokens as the body of the request says. */
function modelOf(tokens: number): RespondOptions["model"] {
  async function* parts(): AsyncGenerator<object> {
    yield { type: "text-start", id: "1" };
    for (let i = 0; i < tokens; i++) {
      await delay(TOKEN_MS);
      yield { type: "text-delta", id: "1", delta: "word " };
    }
    yield { type: "text-end", id: "1" };
    const usage = { inputTokens: {}, outputTokens: {} };
    yield { type: "finish", finishReason: { unified: "stop" }, usage };
  }
  const doStream = async (): Promise<object> => {
    const source = parts();
    const pull = async (controller: ReadableStreamDefaultController): Promise<void> => {
      const { done, value } = await source.next();
      if (done) controller.close();
      else controller.enqueue(value);
    };
    return { stream: new ReadableStream({ pull }) };
  };
  const names = { specificationVersion: "v4", provider: "bench", modelId: "bench" };
  return { ...names, supportedUrls: {}, doStream } as unknown as RespondOptions["model"];
}

export const thread: Kind = defineChat({
  allow: () => true,
  respond: (_, { body }) => ({ model: modelOf(body as number) }),
  actions: {
    remove: (ctx): void => ctx.destroy(),
    fill(ctx, count: number): void {
      for (let i = 0; i < count; i++) addMessage(ctx, `Message ${i}. ${"Some words. ".repeat(25)}`);
    },
  },
}) as Kind;
