// A stand-in for a language model, so that the chat runs without a key. It knows a few phrases.
import { generateId, simulateReadableStream } from "ai";

const HELP =
  'I am a script, not a language model. Try "weather in Paris", "pay 20 euros", "remind me in 5 seconds to stretch" ' +
  'or "tell me a story", or attach an image. To talk to a real model, change one line in kinds.js.';
const STORY = Array.from({ length: 40 }, (_, day) => `On day ${day + 1}, the ship sailed on.`);

/** Text, or the call of a tool. */
function replyTo({ role, content }) {
  if (role === "tool")
    return content.map(({ output }) => `Result: ${output.value ?? "not approved"}.`).join(" ");
  if (content.some(({ type }) => type === "file")) return "I got your image, but cannot see it.";
  const text = content.map((part) => part.text).join(" ");
  const [, city] = /weather in (\p{L}+)/iu.exec(text) ?? [];
  const [, euros] = /pay (\d+)/i.exec(text) ?? [];
  const [, seconds, note] = /remind me in (\d+) seconds? to (.+)/i.exec(text) ?? [];
  if (city) return { toolName: "weather", input: { city } };
  if (euros) return { toolName: "pay", input: { euros: Number(euros) } };
  if (note) return { toolName: "remind", input: { seconds: Number(seconds), note } };
  return /story/i.test(text) ? STORY.join(" ") : HELP;
}

function chunksOf(reply) {
  const id = generateId();
  const finish = (unified) => ({
    type: "finish",
    finishReason: { unified },
    usage: { inputTokens: {}, outputTokens: {} },
  });
  if (typeof reply !== "string") {
    const call = {
      ...reply,
      type: "tool-call",
      toolCallId: id,
      input: JSON.stringify(reply.input),
    };
    return [call, finish("tool-calls")];
  }
  const words = reply.split(/(?<= )/).map((delta) => ({ type: "text-delta", id, delta }));
  return [{ type: "text-start", id }, ...words, { type: "text-end", id }, finish("stop")];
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
