import assert from "node:assert/strict";
import { withDirectory } from "../capacity/directory.ts";
import { type Bench, type Contestant, parameter } from "../harness/harness.ts";
import { askProcess } from "../harness/processes.ts";
import { leastMs, startLimitedEndpoint } from "../models/endpoint.ts";
import type { ThreadsQuestion } from "./threads-process.ts";
import type { TokenQuestion } from "./token-process.ts";

const MESSAGES = parameter("chat.token messages", { smoke: 20, full: 1000 });
const TOKENS = parameter("chat.token tokens", { smoke: 10, full: 500 });

const ROWS = parameter("chat.token-after-tool rows", { smoke: 30, full: 3000 });

function after(messages: number, rows?: number): Contestant {
  return (measured) =>
    withDirectory(async (dataDir) => {
      const asked: TokenQuestion = { messages, rows, tokens: TOKENS, dataDir };
      const figures = await askProcess<Record<string, number>>("chat/token-process", asked);
      for (const [metric, value] of Object.entries(figures)) measured(metric, value);
    });
}

/**
 * Both figures should be at most 1.5 times the peer's. They are the processor time and the socket's bytes of one whole
 * answer, divided by its 500 tokens, after three answers for warming up. The tokens come 2 ms apart from a model in
 * the same thread. The client is in the same process, and watches all messages.
 */
export const chatToken: Bench = {
  name: "chat.token",
  question: "What does a token of an answer cost in a thread of 1,000 messages, with one watcher?",
  metrics: { cpu: { unit: "µs", better: "less" }, bytes: { unit: "B", better: "less" } },
  ours: after(MESSAGES),
  peers: { "empty thread": after(0) },
};

/**
 * Both figures should be at most 1.5 times the peer's. The model calls a tool first, which returns 3,000 rows, and for
 * the peer none. It counts from the first token to the last, so it leaves out storing and sending the result once.
 */
export const chatTokenAfterTool: Bench = {
  name: "chat.token-after-tool",
  question:
    "What does a token of an answer cost after a tool has returned 230 kB, with one watcher?",
  metrics: { cpu: { unit: "µs", better: "less" }, bytes: { unit: "B", better: "less" } },
  ours: after(0, ROWS),
  peers: { "empty result": after(0, 0) },
};

const THREADS = parameter("chat.limited threads", { smoke: 12, full: 300 });
const SLOTS = parameter("chat.limited slots", { smoke: 3, full: 10 });
const ANSWER_MS = parameter("chat.limited answer ms", { smoke: 50, full: 1000 });

/**
 * Many chats on one model. Each gets a message at once, with a `dataDir`. They use the AI SDK's OpenAI provider
 * against the endpoint of `swarm.refusing`, with 10 slots. `rate` is defined as there, and every chat must get its
 * answer.
 */
export const chatLimited: Bench = {
  name: "chat.limited",
  question:
    "What share of the possible rate do 300 chats reach at an endpoint that refuses requests beyond its slots?",
  metrics: {
    rate: { unit: "%", better: "more", goal: 85 },
    refused: { unit: "%", better: "less" },
  },
  async ours(measured) {
    const limit = { type: "refuses", slots: SLOTS } as const;
    await using endpoint = await startLimitedEndpoint(limit, ANSWER_MS);
    const elapsedMs = await withDirectory((dataDir) => {
      const asked: ThreadsQuestion = { threads: THREADS, url: endpoint.url, dataDir };
      return askProcess<number>("chat/threads-process", asked);
    });
    const { answered, refused } = endpoint.counts;
    assert.equal(answered, THREADS);
    measured("rate", (100 * leastMs(limit, THREADS, ANSWER_MS)) / elapsedMs);
    measured("refused", (100 * refused) / (answered + refused));
  },
  peers: {},
};
