import type { LlmChatMessage, LlmPart } from "../actor/llm-message.ts";
import type { Secret } from "../actor/secret.ts";

export { LlmError } from "../actor/llm-error.ts";
export type { LlmChatMessage, LlmPart };

/** A spending limit. An absent field is unlimited. */
export interface LlmLimit {
  /** US dollars, computed from `price`, which is then required. */
  readonly usd?: number;
  /** Prompt, completion and reasoning tokens together. */
  readonly tokens?: number;
}

/**
 * Agents that are language models behind an OpenAI-compatible chat endpoint (docs/language-models.md). A message is
 * text or an {@link LlmMessage}, and the answer is an {@link LlmAnswer}.
 *
 * A message's weight is its expected answer, plus `promptCost` times its prompt, plus 25 for the time to the first
 * token, in hundreds of tokens. Twice the weight is assumed to take twice as long until measurements differ.
 */
export interface LlmAgentOptions {
  /** Base of the API, such as `http://127.0.0.1:11434/v1`. A query is kept. */
  readonly url: string;
  /**
   * Calls `/chat/completions` or `/responses`. Default "chat", unless the URL ends in `/responses`. Requests to
   * `/responses` have `store: false` by default, so an assistant message carries the encrypted reasoning in
   * `response_items`. `n`, `logprobs` and custom tools are not translated for that API.
   */
  readonly api?: "chat" | "responses";
  readonly model: string;
  /**
   * Sent as a bearer token, and to a URL with `api-version` (Azure) also as `api-key`. No environment variable is read
   * unless you name it with `{ env }`.
   */
  readonly apiKey?: Secret;
  readonly headers?: Readonly<Record<string, Secret>>;
  /** System prompt, sent before each prompt. */
  readonly system?: string;
  readonly temperature?: number;
  /** Further fields of every request, such as `tools` or `reasoning_effort`. A message's own fields replace them. */
  readonly request?: Readonly<Record<string, unknown>>;
  /**
   * Maximum completion tokens, unless the message overrides it, 1 to 1,000,000. Default: no limit. Under a `budget` it
   * is 512, or 16,384 once the model has used up the 512 by reasoning, or in a tool call or structured output.
   *
   * If the endpoint demands a limit, the default is 16,384. If it rejects a limit that the mesh has chosen, the request
   * is repeated with a lower one. Your own limit is never changed.
   */
  readonly maxTokens?: number;
  /** The request field that is tried first for the limit on completion tokens. Default `max_tokens`. */
  readonly maxTokensField?: "max_tokens" | "max_completion_tokens";
  /** US dollars per million prompt (`input`) and completion (`output`) tokens. Default 0. */
  readonly price?: { readonly input: number; readonly output: number };
  /**
   * Budgets for all agents together, per sector and per cluster. A call first reserves its maximum cost from all three,
   * and the unused part is returned. If other calls have reserved the rest, a call waits up to `timeoutMs`. Once a
   * budget is spent, an `llm` agent answers CONFLICT (DATA_CONTRADICTION), and `ctx.llm` rejects with MESH_LLM_BUDGET.
   *
   * With a `dataDir`, spending survives restarts; without one it counts for as long as any node runs.
   *
   * With several nodes, each reserves what its calls need, or a sixteenth of the remaining budget if that is more, and
   * returns the unused part within 2 s. A disconnected node can spend only what it has reserved. A lost node's
   * reservation counts as spent.
   *
   * The maximum cost is a token per byte of messages, tools and schemas, 16 per message, 512 for tool instructions,
   * 4,096 per image, and `maxTokens` for each completion. A request counts as its maximum if it may have been billed
   * but reports no usage, as after an abort, a crash or a gateway's timeout.
   */
  readonly budget?: {
    readonly mesh?: LlmLimit;
    readonly sector?: LlmLimit;
    readonly cluster?: LlmLimit;
    /**
     * A label for the budget period, such as "2030-01". Starting the mesh with a new label resets the spending to zero.
     */
    readonly period?: string;
  };
  /** Time per prompt token relative to a completion token, 0 to 1. Default 0.05. */
  readonly promptCost?: number;
  /**
   * Timeout of one request, not counting its wait for a connection, ms, 1 to 3,600,000. Default: 100 ms per token of
   * `maxTokens`, but at least 120,000. Without `maxTokens` it is an hour, and a stream also ends after five minutes of
   * silence.
   */
  readonly timeoutMs?: number;
  /** Attempts for a message without a deadline, 1 to 1,000. Rate limits do not count. Default 10. */
  readonly attempts?: number;
  /** Wait before the second attempt, ms; it doubles, with jitter, up to `maxBackoffMs`. Default 500 and 30,000. */
  readonly backoffMs?: number;
  readonly maxBackoffMs?: number;
  /**
   * Maximum size of a whole response stream, bytes, 1 to 64 MiB. Default: 4 MiB plus 2 KiB per token of `maxTokens`,
   * which counts as 131,072 if there is no limit.
   */
  readonly maxResponseBytes?: number;
  /**
   * A ceiling on the requests in flight per thread, 1 to 10,000. Below it, and by default, the mesh finds the limit
   * that the endpoint allows (docs/many-agents.md). Calls that wait reserve no budget.
   *
   * `ctx.llm` and `llm` agents share one limit and one budget only if their settings are equal.
   */
  readonly connections?: number;
  /** What these agents can do. Default `["llm"]`. */
  readonly capabilities?: readonly string[];
}

/** A message to a language model. Fields that are not listed here are sent to the endpoint as they are. */
export interface LlmMessage {
  /** The user's message. Set either this or `messages`. */
  readonly prompt?: string;
  readonly messages?: readonly LlmChatMessage[];
  readonly system?: string;
  readonly temperature?: number;
  /** Maximum completion tokens. Also accepted as `max_tokens` or `max_completion_tokens`. */
  readonly maxTokens?: number;
  /** Expected length of the answer, tokens. An operation's lead time grows with it. Default 100. */
  readonly expectedTokens?: number;
  // biome-ignore lint/suspicious/noExplicitAny: see LlmPart
  readonly [field: string]: any;
}

/** A tool that the model wants to be called. */
export interface LlmToolCall {
  /** The `tool_call_id` of the message with the tool's result. */
  readonly id: string;
  readonly name: string;
  /** The arguments as the model wrote them. */
  readonly arguments: string;
  /** The parsed arguments; absent if they are not JSON. They are not checked against the tool's schema. */
  readonly input?: unknown;
}

/** One completion of a prompt. */
export interface LlmChoice {
  readonly text: string;
  /** The finish reason: `stop`, `length`, `tool_calls`, …; empty if the endpoint gave none. */
  readonly finish: string;
  readonly toolCalls?: readonly LlmToolCall[];
  /** Why the model, or the endpoint's content filter, declined to answer. */
  readonly refusal?: string;
  /** The parsed text, if `response_format` asked for JSON; absent if the text is not JSON, as when it was cut off. */
  readonly json?: unknown;
  /** All parts of the content, if one of them is not text. */
  readonly parts?: readonly LlmPart[];
  /** The model's reasoning, if the endpoint shows it. */
  readonly reasoning?: string;
  readonly logprobs?: unknown;
  /**
   * The assistant message to append to `messages`, with every field that the endpoint sent. An `llm` agent omits it if
   * it has no tool calls and adds nothing to the fields above.
   */
  readonly message?: LlmChatMessage;
}

/**
 * What a language model answers. The counts and times are those of the request that was answered. An answer above the
 * mesh's `maxPayloadBytes` loses its `reasoning`. If it is still too long, `ask` is refused with
 * MESH_PAYLOAD_TOO_LARGE.
 */
export interface LlmAnswer extends LlmChoice {
  /** The other completions, if `n` is above 1. */
  readonly alternatives?: readonly LlmChoice[];
  readonly promptTokens: number;
  /** Includes `reasoningTokens`. */
  readonly completionTokens: number;
  readonly reasoningTokens?: number;
  readonly usd: number;
  /** Time from the request to the first token, ms. `totalMs` is the time to the end of the answer. */
  readonly firstTokenMs: number;
  readonly totalMs: number;
}

/** A piece of an answer that is still being written. */
export type LlmDelta =
  | { readonly type: "text" | "reasoning" | "refusal"; readonly text: string }
  /** A piece of the arguments of `toolCalls[index]`. */
  | {
      readonly type: "tool-call";
      readonly index: number;
      readonly name: string;
      readonly text: string;
    }
  /** The request was retried: discard the pieces so far. */
  | { readonly type: "restart" };

/**
 * A model whose calls wait for more than a minute, because its endpoint has said that a quota is used up. Each node
 * tries one waiting request a minute, and an answer ends the pause on all nodes.
 */
export interface ModelPause {
  /** The origin of the model's URL, or else the name of its provider. */
  readonly endpoint: string;
  readonly model: string;
  /** The time until the pause ends, ms. It ends earlier if a request that is tried meanwhile gets an answer. */
  readonly leftMs: number;
  /** The endpoint's status and message. */
  readonly why: string;
  /** The requests that wait on this node. */
  readonly waiting: number;
}
