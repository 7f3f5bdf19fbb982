/** Collects the chunks of one response: its completions, token usage and timing. */
import type { Clock } from "../../base/api/actor/ports.ts";
import type { LlmDelta } from "../../base/api/mesh/llm-api.ts";
import { ChatChoice, type ModelChoice } from "./chat-choice.ts";
import { EndpointError } from "./endpoint-error.ts";
import { type Fields, fieldsOf, listOf } from "./json-fields.ts";

/** Billed tokens. */
export interface Usage {
  readonly promptTokens: number;
  /** Includes `reasoningTokens`. */
  readonly completionTokens: number;
  readonly reasoningTokens: number;
}

/** Finish reasons of a completion that the endpoint gave up: the usual one, vLLM's, DeepSeek's, and Gemini's for a garbled tool call. */
const FAILED =
  /^(?:error|abort|insufficient_system_resource|function_call_filter|malformed_function_call)$/i;
/** Used to estimate the token count of a non-streamed answer. */
const LETTERS_PER_TOKEN = 4;

/** One response, as far as it has arrived. */
export class ChatResponse {
  /** As reported by the endpoint; undefined until then. */
  usage: Usage | undefined;
  /** An estimate for endpoints that report no usage; 0 until the model has written something. */
  estimatedTokens = 0;
  /** Arrival time of the first output, ms. */
  firstMs: number | undefined;
  /** The endpoint has signalled the end of the response. */
  isDone = false;
  readonly #choices: readonly ChatChoice[];

  /** `onDelta` gets the pieces of the first of the `choices` completions. */
  constructor(choices: number, clock: Clock, onDelta: (delta: LlmDelta) => void) {
    const emitter = (index: number) => (delta: LlmDelta) => {
      const letters = "text" in delta ? delta.text.length : 0;
      this.firstMs ??= clock.nowMs();
      this.estimatedTokens += Math.max(1, Math.round(letters / LETTERS_PER_TOKEN));
      // Some endpoints report running totals, which further output makes too low.
      this.usage = undefined;
      if (index === 0) onDelta(delta);
    };
    this.#choices = Array.from({ length: choices }, (_, index) => new ChatChoice(emitter(index)));
  }

  /** Adds a chunk of a stream, or a whole completion. Throws EndpointError if it reports an error. */
  add(data: unknown): void {
    // Gemini wraps its errors in a list.
    const chunk = fieldsOf(Array.isArray(data) ? data[0] : data);
    const choices = listOf(chunk.choices);
    const failed = [chunk, ...choices].find(isError);
    if (failed !== undefined) throw EndpointError.inResponse(failed);
    for (const choice of choices) {
      // With one completion, the index is ignored: some gateways count the chunks in it.
      const index = this.#choices.length === 1 ? 0 : Number(choice.index ?? 0);
      this.#choices[index]?.add(choice);
    }
    // Groq and Moonshot have places of their own.
    const usage = chunk.usage ?? fieldsOf(chunk.x_groq).usage ?? choices[0]?.usage;
    this.usage = usageOf(fieldsOf(usage)) ?? this.usage;
  }

  /** The finish reason, if the endpoint gave up on a completion. */
  get failure(): string | undefined {
    return this.#choices.find(({ finish }) => FAILED.test(finish))?.reason;
  }

  /** Whether the answer is complete, even if the stream failed afterwards. */
  get isWhole(): boolean {
    if (this.failure !== undefined) return false;
    if (this.#choices.every(({ finish }) => finish !== "")) return true;
    const [{ finish, hasWholeMessage }] = this.#choices;
    return this.isDone && (this.estimatedTokens > 0 || finish !== "" || hasWholeMessage);
  }

  /** The completions. An endpoint that ignores `n` gives only one. */
  results(wantsJson: boolean): readonly ModelChoice[] {
    return this.#choices
      .map((choice) => choice.result(wantsJson))
      .filter(({ finish, text }, index) => index === 0 || finish !== "" || text !== "");
  }
}

/** `error_code` is FastChat's form, and `object` is that of older vLLM versions. */
function isError({ error, error_code: code, object }: Fields): boolean {
  return Boolean(error || code || object === "error");
}

/** OpenAI includes reasoning in `completion_tokens`. xAI and Gemini add it only to `total_tokens`. */
function usageOf(usage: Fields): Usage | undefined {
  const promptTokens = countOf(usage.prompt_tokens);
  const written = countOf(usage.completion_tokens);
  const total = countOf(usage.total_tokens);
  // Some gateways put zeros in every chunk.
  if (promptTokens + written + total === 0) return undefined;
  const reasoning = countOf(
    fieldsOf(usage.completion_tokens_details).reasoning_tokens ?? usage.reasoning_tokens,
  );
  const completionTokens = Math.max(
    reasoning > written ? written + reasoning : written,
    total - promptTokens,
  );
  return {
    promptTokens,
    completionTokens,
    reasoningTokens: reasoning || completionTokens - written,
  };
}

function countOf(value: unknown): number {
  return Number.isSafeInteger(value) && (value as number) > 0 ? (value as number) : 0;
}
