import { setTimeout as delay } from "node:timers/promises";
import { jsonSchema } from "ai";
import { addMessage, defineChat, type RespondOptions } from "../../features/ai/index.ts";
import type { Kind } from "../../index.ts";

/** Longer than a watch's round trip, so that each token is an update of its own, ms. */
const TOKEN_MS = 2;

/** The body of a request. With `rows`, the model first calls a tool that returns that many. */
interface Body {
  readonly tokens: number;
  readonly rows: number | undefined;
}

/** About 77 bytes as JSON. */
function rowOf(_: unknown, id: number): object {
  return { id, name: `Customer ${id}`, city: "Paris", total: id * 3, tags: ["a", "b"] };
}

function modelOf({ tokens, rows }: Body): RespondOptions["model"] {
  const usage = { inputTokens: {}, outputTokens: {} };
  let requests = 0;
  async function* parts(): AsyncGenerator<object> {
    if (rows !== undefined && requests++ === 0) {
      yield { type: "tool-call", toolCallId: "1", toolName: "list", input: "{}" };
      yield { type: "finish", finishReason: { unified: "tool-calls" }, usage };
      return;
    }
    yield { type: "text-start", id: "1" };
    for (let i = 0; i < tokens; i++) {
      await delay(TOKEN_MS);
      yield { type: "text-delta", id: "1", delta: "word " };
    }
    yield { type: "text-end", id: "1" };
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
  respond(_, { body }) {
    const execute = (): object[] => Array.from({ length: (body as Body).rows ?? 0 }, rowOf);
    const list = { inputSchema: jsonSchema({ type: "object" }), execute };
    return { model: modelOf(body as Body), tools: { list } };
  },
  actions: {
    remove: (ctx): void => ctx.destroy(),
    fill(ctx, count: number): void {
      for (let i = 0; i < count; i++) addMessage(ctx, `Message ${i}. ${"Some words. ".repeat(25)}`);
    },
  },
}) as Kind;
