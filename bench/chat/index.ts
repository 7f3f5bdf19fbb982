import { withDirectory } from "../capacity/directory.ts";
import { type Bench, type Contestant, parameter } from "../harness/harness.ts";
import { askProcess } from "../harness/processes.ts";
import type { TokenQuestion } from "./token-process.ts";

const MESSAGES = parameter("chat.token messages", { smoke: 20, full: 1000 });
const TOKENS = parameter("chat.token tokens", { smoke: 10, full: 500 });

function after(messages: number): Contestant {
  return (measured) =>
    withDirectory(async (dataDir) => {
      const asked: TokenQuestion = { messages, tokens: TOKENS, dataDir };
      const figures = await askProcess<Record<string, number>>("chat/token-process", asked);
      for (const [metric, value] of Object.entries(figures)) measured(metric, value);
    });
}

/** Both figures should be at most 1.5 times the peer's. */
export const chatToken: Bench = {
  name: "chat.token",
  question: "What does a token of an answer cost in a thread of 1,000 messages, with one watcher?",
  metrics: { cpu: { unit: "µs", better: "less" }, bytes: { unit: "B", better: "less" } },
  ours: after(MESSAGES),
  peers: { "empty thread": after(0) },
};
