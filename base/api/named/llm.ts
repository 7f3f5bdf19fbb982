/** `ctx.llm`: the mesh's language model, as an action uses it. */
import type { LlmChatMessage } from "../actor/llm-message.ts";
import type { ActionTool, FunctionTool } from "./llm-tools.ts";
import type { StandardSchema } from "./standard-schema.ts";

/** Tools by name. `Schemas` is inferred: by tool, its `input`. */
export type LlmTools<Schemas> = {
  readonly [Name in keyof Schemas]: FunctionTool<Schemas[Name]> | ActionTool;
};

/** A request of `ctx.llm`. Every other field, such as `temperature` or `model`, goes to the endpoint as it is. */
export interface LlmRequest<Schemas = Record<string, unknown>, Output = undefined> {
  /** The user's message. It follows `messages`, if both are given. */
  readonly prompt?: string;
  /** The conversation so far, such as the `messages` of an earlier result. */
  readonly messages?: readonly LlmChatMessage[];
  readonly system?: string;
  /** Maximum tokens in each of the model's answers. Default: `maxTokens` of the mesh's `llm` option. */
  readonly maxTokens?: number;
  /**
   * The model's calls of these tools are run, and it is asked again with their results. A `tool_choice` that forces a
   * call applies only until the first tool call. A truncated call fails with MESH_LLM_CUT_OFF if you set `maxTokens`,
   * or if text of that answer has been streamed.
   */
  readonly tools?: LlmTools<Schemas>;
  /**
   * Maximum model calls, 1 to 1,000. If none gives a final answer, the request rejects with MESH_LLM_STEP_LIMIT.
   * Default 10.
   */
  readonly maxSteps?: number;
  /**
   * Asks for JSON that fits this Standard Schema. An answer that does not fit is sent back to the model, and the new
   * attempt counts toward `maxSteps`.
   *
   * The schema is sent in the first `response_format` that the endpoint accepts, or else in the system prompt. With
   * `tools`, it is at first only in the system prompt, because at many endpoints a format rules out tool calls.
   */
  readonly output?: StandardSchema<unknown, Output>;
  /** Cancels the request, as `ctx.signal` does. */
  readonly signal?: AbortSignal;
  readonly [field: string]: unknown;
}

/**
 * The outcome of a request. Tokens and cost are summed over all model calls; the other fields describe the last answer.
 */
export interface LlmResult<Output = undefined> {
  readonly text: string;
  /** The finish reason: `stop`, or `length` if a limit on tokens cut the text off. */
  readonly finish: string;
  /** Why the model, or the endpoint's content filter, declined to answer. */
  readonly refusal?: string;
  readonly promptTokens: number;
  /** Includes reasoning tokens. */
  readonly completionTokens: number;
  readonly usd: number;
  /** The validated answer, if the request has `output`. */
  readonly output: Output;
  /** The whole conversation, with tool calls and their results, and without `system`. */
  readonly messages: LlmChatMessage[];
  /** The number of model calls. */
  readonly steps: number;
}

/** What a streamed request reports. A tool's `content` is the text that the model gets. */
export type LlmEvent =
  | { readonly type: "text" | "reasoning" | "refusal"; readonly text: string }
  | {
      readonly type: "tool-call";
      readonly id: string;
      readonly name: string;
      /** The tool's arguments as the model wrote them, before validation; undefined if they are not JSON. */
      readonly input: unknown;
    }
  | {
      readonly type: "tool-result";
      readonly id: string;
      readonly name: string;
      readonly content: string;
      readonly isError: boolean;
    }
  /** Only in a workflow that resumes: the answer so far was interrupted and begins again, so discard its text. */
  | { readonly type: "restart" }
  /** The answer so far has reached `maxTokens`, a budget's limit or the model's own, and ends here. */
  | { readonly type: "cut-off"; readonly completionTokens: number }
  /** The text so far did not fit `output`, and the model answers again. */
  | { readonly type: "invalid-output"; readonly problem: string };

/** A request in progress. It starts when it is first read, and leaving the loop cancels it. `yield*` gives the result. */
export interface LlmStream<Output = undefined>
  extends AsyncGenerator<LlmEvent, LlmResult<Output>, void> {
  /** The final result. Reading it throws MESH_LLM_UNFINISHED until the stream has been read to its end. */
  readonly result: LlmResult<Output>;
}

/**
 * The model of the mesh's `llm` option, under its budgets and shared back-off. A request and its running tools are
 * cancelled when `ctx.signal` aborts or the action ends. It rejects with an LlmError, or with MESH_LLM_STEP_LIMIT,
 * MESH_LLM_INVALID_OUTPUT or, if `output` was asked for, MESH_LLM_REFUSAL.
 */
export interface Llm {
  /**
   * Asks the model, runs the tools that it calls, and resolves with its final answer.
   *
   * @example
   * const { text } = await ctx.llm.complete("Why is the sky blue?");
   */
  complete<Schemas, Output = undefined>(
    request: string | LlmRequest<Schemas, Output>,
  ): Promise<LlmResult<Output>>;
  /**
   * Like `complete`, but yields the text and tool calls as they happen. An answer that breaks off throws
   * MESH_REMOTE_BROKEN.
   *
   * @example
   * for await (const part of ctx.llm.stream("Why is the sky blue?"))
   *   if (part.type === "text") ctx.progress = (ctx.progress ?? "") + part.text;
   */
  stream<Schemas, Output = undefined>(
    request: string | LlmRequest<Schemas, Output>,
  ): LlmStream<Output>;
}
