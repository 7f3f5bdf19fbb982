/** Builds chat completion requests and bounds their cost. */

import type { LlmChatMessage, LlmMessage } from "../../base/api/mesh/llm-api.ts";
import { defined, isRecord } from "../../base/coordination/primitives/values.ts";
import { withCollections } from "../../base/platform/json-collections.ts";
import { type Fields, listOf } from "./json-fields.ts";
import type { Amount } from "./llm-budget.ts";

/** The two names of the limit on completion tokens. */
export const LIMIT_FIELDS = ["max_tokens", "max_completion_tokens"] as const;

/** Settings that apply to all messages of an agent. */
export interface ChatDefaults {
  readonly model: string;
  readonly system: string | undefined;
  /** Further fields of every request. */
  readonly fields: Fields;
  /** Undefined if the user has set no limit. */
  readonly maxTokens: number | undefined;
  readonly maxTokensField: (typeof LIMIT_FIELDS)[number];
  /** Price per token, in billionths of a dollar. */
  readonly inputNanoUsd: number;
  readonly outputNanoUsd: number;
  /** Processing time of a prompt token relative to a completion token. */
  readonly promptCost: number;
}

/** A prepared chat request. */
export interface ChatRequest {
  /** The request body, without the `omitted` fields. The limit, if any, takes its other name if its first is omitted. */
  readonly body: (maxTokens: number | undefined, omitted: ReadonlySet<string>) => Fields;
  readonly model: string;
  /** Upper bound on prompt tokens: a token is at least one byte, and each message adds a few framing tokens. */
  readonly mostPromptTokens: number;
  /** Undefined if the user has set no limit. */
  readonly maxTokens: number | undefined;
  /** The number of completions (`n`). */
  readonly choices: number;
  readonly wantsJson: boolean;
  /** Expected duration, in units of the time to generate 100 tokens. */
  readonly weight: number;
}

/** The limit on completion tokens under a budget, if the user has set none. */
export const DEFAULT_MAX_TOKENS = 512;
/** The highest limit on completion tokens. */
export const MAX_TOKENS = 1_000_000;
/** Upper bound on the framing tokens per message, and per conversation, in known chat templates. */
const TOKENS_PER_MESSAGE = 16;
/** Allowance for the instructions that endpoints add to a prompt with tools. */
const TOKENS_FOR_TOOLS = 512;
/** Allowance for an image. Its cost depends on its pixels and the model, not on its bytes. */
const TOKENS_PER_IMAGE = 4_096;
/** Average for ordinary text. */
const BYTES_PER_TOKEN = 4;
/** Tokens per unit of weight, as in the LLM traces. */
const TOKENS_PER_WEIGHT = 100;
/** Time to first token, expressed in generated tokens (examples/traces/llm.csv.gz). */
const TOKENS_TO_BEGIN = 25;
/** Assumed answer length without `expectedTokens`. `maxTokens` is only a limit, and usually far higher. */
const USUAL_TOKENS = 100;
const MAX_CHOICES = 128;

/** Builds a request from text, an {@link LlmMessage}, or any other value as JSON. Throws TypeError for a bad field. */
export function chatRequest(message: unknown, defaults: ChatDefaults): ChatRequest {
  const {
    prompt,
    messages,
    system = defaults.system,
    maxTokens: ownLimit,
    max_tokens: oldLimit,
    max_completion_tokens: newLimit,
    max_output_tokens: outputLimit,
    expectedTokens,
    ...own
  } = asLlmMessage(message);
  const all: Fields = { ...defaults.fields, ...defined(own) };
  const { model = defaults.model, stream = true, stream_options: streaming, ...fields } = all;
  if (typeof model !== "string") throw new TypeError(`model: expected text, got ${typeof model}`);
  const conversation = conversationOf(system, prompt, messages);
  const limits = {
    maxTokens: ownLimit,
    max_completion_tokens: newLimit,
    max_tokens: oldLimit,
    max_output_tokens: outputLimit,
  };
  const limit = Object.entries(limits).find(([, value]) => value !== undefined && value !== null);
  const maxTokens = limit ? count(limit[0], limit[1], MAX_TOKENS) : defaults.maxTokens;
  const limitField = newLimit ? "max_completion_tokens" : defaults.maxTokensField;
  const expected = Math.min(
    maxTokens ?? MAX_TOKENS,
    count("expectedTokens", expectedTokens ?? USUAL_TOKENS, MAX_TOKENS),
  );
  const bytes = promptBytes(conversation, fields);
  const reading = (bytes / BYTES_PER_TOKEN) * defaults.promptCost;
  const framing =
    TOKENS_PER_MESSAGE * (conversation.length + 1) +
    (fields.tools || fields.functions ? TOKENS_FOR_TOOLS : 0);
  return {
    body(tokens, omitted) {
      const isStreamed = stream === true && !omitted.has("stream");
      const name = [limitField, ...LIMIT_FIELDS].find((each) => !omitted.has(each));
      const body = {
        model,
        messages: conversation.map((each) => withoutFields(each, omitted)),
        ...fields,
        ...(isStreamed && {
          stream,
          stream_options: { ...Object(streaming), include_usage: true },
        }),
        ...(name !== undefined && tokens !== undefined && { [name]: tokens }),
      };
      return Object.fromEntries(Object.entries(body).filter(([field]) => !omitted.has(field)));
    },
    model,
    mostPromptTokens: bytes + framing,
    maxTokens,
    choices: count("n", fields.n ?? 1, MAX_CHOICES),
    wantsJson: /^json_/.test(Object(fields.response_format).type),
    weight: (TOKENS_TO_BEGIN + reading + expected) / TOKENS_PER_WEIGHT,
  };
}

/** The fields of assistant messages that an endpoint may send but not take back, as `messages.NAME`. */
export function optionalMessageFields(messages: unknown): string[] {
  return listOf(messages)
    .flatMap((message) => (message.role === "assistant" ? Object.keys(message) : []))
    .filter((name) => !/^(role|content|tool_calls|function_call|name)$/.test(name))
    .map((name) => `messages.${name}`);
}

function withoutFields(message: LlmChatMessage, omitted: ReadonlySet<string>): object {
  if (omitted.size === 0 || message.role !== "assistant") return message;
  return Object.fromEntries(
    Object.entries(message).filter(([name]) => !omitted.has(`messages.${name}`)),
  );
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

/** An object without `prompt` or `messages` is data for the model to read, so its fields are not request fields. */
function asLlmMessage(message: unknown): LlmMessage {
  if (typeof message === "string") return { prompt: message };
  const { prompt, messages, system, temperature, maxTokens, expectedTokens } = Object(message);
  if ((prompt ?? messages) !== undefined) return message as LlmMessage;
  const data = JSON.stringify(message, withCollections);
  return { prompt: data, system, temperature, maxTokens, expectedTokens };
}

function conversationOf(
  system: unknown,
  prompt: unknown,
  messages: unknown,
): readonly LlmChatMessage[] {
  if (system !== undefined && typeof system !== "string")
    throw new TypeError(`system: expected text, got ${typeof system}`);
  const first = system === undefined ? [] : [{ role: "system", content: system }];
  if (messages === undefined) {
    if (typeof prompt !== "string") throw new TypeError(`prompt: expected text, got ${prompt}`);
    return [...first, { role: "user", content: prompt }];
  }
  if (Array.isArray(messages) && messages.length > 0 && messages.every(isChatMessage))
    return [...first, ...messages];
  throw new TypeError(
    "messages: expected a non-empty list of { role, content }, whose content is text, a list of parts or null",
  );
}

function isChatMessage(one: unknown): one is LlmChatMessage {
  if (!isRecord(one) || typeof one.role !== "string") return false;
  const content = one.content ?? "";
  return typeof content === "string" || (Array.isArray(content) && content.every(isRecord));
}

/** The bytes that the model may read. Tool definitions and schemas become part of the prompt, so they count too. */
function promptBytes(conversation: readonly LlmChatMessage[], fields: Fields): number {
  let bytes = 0;
  for (const { content, ...rest } of conversation) {
    for (const value of Object.values(rest)) bytes += bytesOf(value);
    if (!Array.isArray(content)) bytes += bytesOf(content);
    else
      for (const part of content)
        bytes += part.type === "image_url" ? TOKENS_PER_IMAGE : bytesOf(part.text ?? part);
  }
  for (const value of Object.values(fields)) if (typeof value === "object") bytes += bytesOf(value);
  return bytes;
}

function bytesOf(value: unknown): number {
  if (value === undefined || value === null) return 0;
  return Buffer.byteLength(typeof value === "string" ? value : JSON.stringify(value));
}

function count(name: string, value: unknown, most: number): number {
  if (Number.isInteger(value) && (value as number) >= 1 && (value as number) <= most)
    return value as number;
  throw new TypeError(`${name}: expected a whole number from 1 to ${most}, got ${value}`);
}
