// A stand-in for a language model, so that the chat runs without a key. It knows a few phrases.
import { generateId, simulateReadableStream } from "ai";

const HELP = `I am a script, **not a language model**. Attach an image, or try one of these:

| Say | To see |
| --- | --- |
| weather in Paris | reasoning and a tool |
| pay 20 euros | a tool that needs your approval |
| remind me in 5 seconds to stretch | a message that comes later |
| tell me a story | a long answer that you can stop |

To talk to a real model, change one line in \`kinds.js\`.`;
const STORY = Array.from({ length: 40 }, (_, day) => `On day ${day + 1}, the ship sailed on.`);

/** Text, or the call of a tool with optional reasoning. */
function replyTo({ role, content }) {
  if (role === "tool")
    return content.map(({ output }) => `Result: ${output.value ?? "not approved"}.`).join(" ");
  if (content.some(({ type }) => type === "file")) return "I got your image, but cannot see it.";
  const text = content.map((part) => part.text).join(" ");
  const [, city] = /weather in (\p{L}+)/iu.exec(text) ?? [];
  const [, euros] = /pay (\d+)/i.exec(text) ?? [];
  const [, seconds, note] = /remind me in (\d+) seconds? to (.+)/i.exec(text) ?? [];
  if (city) {
    const reasoning = `I cannot know today's weather in ${city}, so I will look it up.`;
    return { reasoning, toolName: "weather", input: { city } };
  }
  if (euros) return { toolName: "pay", input: { euros: Number(euros) } };
  if (note) return { toolName: "remind", input: { seconds: Number(seconds), note } };
  return /story/i.test(text) ? STORY.join(" ") : HELP;
}

/** `type` is "text" or "reasoning". */
function wordChunks(type, text) {
  const id = generateId();
  const words = text.split(/(?<= )/).map((delta) => ({ type: `${type}-delta`, id, delta }));
  return [{ type: `${type}-start`, id }, ...words, { type: `${type}-end`, id }];
}

function chunksOf(reply) {
  const finish = (unified) => ({
    type: "finish",
    finishReason: { unified },
    usage: { inputTokens: {}, outputTokens: {} },
  });
  if (typeof reply === "string") return [...wordChunks("text", reply), finish("stop")];
  const { reasoning, toolName, input } = reply;
  return [
    ...(reasoning ? wordChunks("reasoning", reasoning) : []),
    { type: "tool-call", toolCallId: generateId(), toolName, input: JSON.stringify(input) },
    finish("tool-calls"),
  ];
}

export const scriptedModel = {
  specificationVersion: "v4",
  provider: "script",
  modelId: "script",
  supportedUrls: {},
  async doStream({ prompt }) {
    const chunks = chunksOf(replyTo(prompt.at(-1)));
    return { stream: simulateReadableStream({ chunks, chunkDelayInMs: 30 }) };
  },
};
