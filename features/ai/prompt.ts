/**
 * Leaves out of a request what models write but their providers refuse to get back, and gives each tool's error the form
 * that later requests will have. Otherwise every later answer could fail.
 */
import { errorTextOf } from "./error-text.ts";
import { isFromCutRequest } from "./open-parts.ts";
import type { LanguageModelMiddleware } from "./sdk.ts";

type TransformParams = NonNullable<LanguageModelMiddleware["transformParams"]>;
type Prompt = Parameters<TransformParams>[0]["params"]["prompt"];
type Message = Prompt[number];

/** A middleware, so that it also covers the requests within one answer, and the `messages` that `respond` returns. */
export const withAcceptedPrompt: LanguageModelMiddleware = {
  transformParams: async ({ params }) => ({
    ...params,
    prompt: params.prompt.flatMap(accepted).map(withStoredErrors),
  }),
};

/** The AI SDK's text for a stored denial without a reason. */
const DENIED = "Tool call execution denied.";

function withStoredErrors(message: Message, index: number, prompt: Prompt): Message {
  if (message.role !== "tool") return message;
  const content = message.content.map((part): typeof part => {
    if (part.type !== "tool-result") return part;
    const { output, toolCallId } = part;
    if (output.type === "error-text")
      return { ...part, output: { ...output, value: errorTextOf(output.value) } };
    if (output.type !== "execution-denied" || isProviders(prompt[index - 1], toolCallId))
      return part;
    return { ...part, output: { type: "error-text", value: errorTextOf(output.reason ?? DENIED) } };
  });
  return { ...message, content };
}

/** Whether a message has this call of a tool that the provider runs, such as one of its MCP servers. */
function isProviders(message: Message | undefined, toolCallId: string): boolean {
  if (message?.role !== "assistant") return false;
  return message.content.some(
    (part) => part.type === "tool-call" && part.toolCallId === toolCallId && part.providerExecuted,
  );
}

function accepted(message: Message, index: number, prompt: Prompt): Message[] {
  if (message.role !== "assistant") return [message];
  // Anthropic refuses blank text. With provider options, it may carry a signature or an id that is needed.
  const content = message.content
    .filter((part) => part.type !== "text" || part.text.trim() !== "" || part.providerOptions)
    .filter((part) => !isFromCutRequest(part.providerOptions));
  // OpenAI refuses reasoning that led to nothing, as when it has used up the limit on tokens.
  const hasEnded = index < prompt.length - 1 && prompt[index + 1].role !== "tool";
  while (hasEnded && content.at(-1)?.type === "reasoning") content.pop();
  if (content.length === message.content.length) return [message];
  return content.every(({ type }) => type === "custom") ? [] : [{ ...message, content }];
}
