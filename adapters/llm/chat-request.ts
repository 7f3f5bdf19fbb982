/** Builds chat completion requests and bounds their cost. */
import type { LlmMessage } from "../../api/mesh/agent-api.ts";
import { withCollections } from "../shared/message-body.ts";
import type { Amount } from "./llm-budget.ts";

/** Settings that apply to all messages of an agent. */
export interface ChatDefaults {
  readonly model: string;
  readonly system: string | undefined;
  readonly temperature: number | undefined;
  readonly maxTokens: number;
  readonly maxTokensField: "max_tokens" | "max_completion_tokens";
  /** Price per token, in billionths of a dollar. */
  readonly inputNanoUsd: number;
  readonly outputNanoUsd: number;
  /** Processing time of a prompt token relative to a completion token. */
  readonly promptCost: number;
}

/** A prepared chat request. */
export interface ChatRequest {
  /** The request body. Pass false for an endpoint that does not support usage reporting. */
  readonly body: (asksForUsage: boolean) => string;
  /** Upper bound on prompt tokens: a token is at least one byte, and each message adds a few framing tokens. */
  readonly mostPromptTokens: number;
  readonly maxTokens: number;
  /** Expected duration, in units of the time to generate 100 tokens. */
  readonly weight: number;
}

/** Upper bound on the framing tokens per message, and per conversation, in known chat templates. */
const TOKENS_PER_MESSAGE = 16;
/** Average for ordinary text. */
const BYTES_PER_TOKEN = 4;
/** Tokens per unit of weight, as in the LLM traces. */
const TOKENS_PER_WEIGHT = 100;
/** Time to first token, expressed in generated tokens (examples/traces/llm.csv.gz). */
const TOKENS_TO_BEGIN = 25;
/** Assumed answer length without `expectedTokens`. `maxTokens` is only a limit, and usually far higher. */
const USUAL_TOKENS = 100;
const MAX_TOKENS = 1_000_000;

/** Builds a request from text, an {@link LlmMessage}, or any other value as JSON. Throws TypeError for a bad field. */
export function chatRequest(message: unknown, defaults: ChatDefaults): ChatRequest {
  const said = typeof message === "object" && message !== null ? (message as LlmMessage) : {};
  const { system = defaults.system, temperature = defaults.temperature } = said;
  const messages = promptOf(message, said);
  const all = system === undefined ? messages : [{ role: "system", content: system }, ...messages];
  const maxTokens = tokens("maxTokens", said.maxTokens ?? defaults.maxTokens);
  const expected = Math.min(
    maxTokens,
    tokens("expectedTokens", said.expectedTokens ?? USUAL_TOKENS),
  );
  let bytes = 0;
  for (const { role, content } of all) bytes += Buffer.byteLength(content) + role.length;
  const reading = (bytes / BYTES_PER_TOKEN) * defaults.promptCost;
  return {
    body: (asksForUsage) =>
      JSON.stringify({
        model: defaults.model,
        messages: all,
        stream: true,
        ...(asksForUsage && { stream_options: { include_usage: true } }),
        [defaults.maxTokensField]: maxTokens,
        ...(temperature !== undefined && { temperature }),
      }),
    mostPromptTokens: bytes + TOKENS_PER_MESSAGE * (all.length + 1),
    maxTokens,
    weight: (TOKENS_TO_BEGIN + reading + expected) / TOKENS_PER_WEIGHT,
  };
}

/** The cost of these token counts. */
export function amountOf(
  { inputNanoUsd, outputNanoUsd }: ChatDefaults,
  promptTokens: number,
  completionTokens: number,
): Amount {
  return {
    nanoUsd: promptTokens * inputNanoUsd + completionTokens * outputNanoUsd,
    tokens: promptTokens + completionTokens,
  };
}

function promptOf(
  message: unknown,
  { prompt, messages }: LlmMessage,
): readonly { readonly role: string; readonly content: string }[] {
  if (messages !== undefined) {
    const isOne = (one: { role?: unknown; content?: unknown } | null): boolean =>
      typeof one?.role === "string" && typeof one.content === "string";
    if (Array.isArray(messages) && messages.length > 0 && messages.every(isOne)) return messages;
    throw new TypeError(
      "messages: expected a non-empty list of { role, content } with string values",
    );
  }
  const content =
    prompt ?? (typeof message === "string" ? message : JSON.stringify(message, withCollections));
  if (typeof content !== "string") throw new TypeError(`prompt: expected text, got ${content}`);
  return [{ role: "user", content }];
}

function tokens(name: string, value: unknown): number {
  if (Number.isInteger(value) && (value as number) >= 1 && (value as number) <= MAX_TOKENS)
    return value as number;
  throw new TypeError(`${name}: expected a whole number from 1 to ${MAX_TOKENS}, got ${value}`);
}
