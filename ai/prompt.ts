/** Leaves out of a request what models write but their providers refuse to get back. It would fail every later answer. */
import type { LanguageModelMiddleware } from "./sdk.ts";

type TransformParams = NonNullable<LanguageModelMiddleware["transformParams"]>;
type Prompt = Parameters<TransformParams>[0]["params"]["prompt"];
type Message = Prompt[number];

/** A middleware, so that it also covers the requests within one answer, and the `messages` that `respond` returns. */
export const withoutRefusedParts: LanguageModelMiddleware = {
  transformParams: async ({ params }) => ({ ...params, prompt: params.prompt.flatMap(accepted) }),
};

function accepted(message: Message, index: number, prompt: Prompt): Message[] {
  if (message.role !== "assistant") return [message];
  // Anthropic refuses blank text. With provider options, it may carry a signature or an id that is needed.
  const content = message.content.filter(
    (part) => part.type !== "text" || part.text.trim() !== "" || part.providerOptions !== undefined,
  );
  // OpenAI refuses reasoning that led to nothing, as when it has used up the limit on tokens.
  const hasEnded = index < prompt.length - 1 && prompt[index + 1].role !== "tool";
  while (hasEnded && content.at(-1)?.type === "reasoning") content.pop();
  if (content.length === message.content.length) return [message];
  return content.every(({ type }) => type === "custom") ? [] : [{ ...message, content }];
}
