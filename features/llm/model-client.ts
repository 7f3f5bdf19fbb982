/** The client for language models that agents and the console share. It needs no agent context. */

import type { LlmAnswer, LlmChatMessage, LlmDelta } from "../../base/api/mesh/llm-api.ts";
import { setNewest } from "../../base/coordination/primitives/bounded-map.ts";
import { type ChatRequest, chatRequest } from "./chat-request.ts";
import { type ModelCall, type ModelPorts, type ModelTraits, runCompletion } from "./completion.ts";
import { fieldsOf } from "./json-fields.ts";
import type { ModelSettings } from "./model-settings.ts";
import { inModelSpan } from "./model-spans.ts";
import { OUTPUT_FORMATS, type OutputFormat, refusesFormat, withOutput } from "./output-formats.ts";

export type { ModelCall, ModelPorts } from "./completion.ts";

/** An answer with its assistant message. */
export type ModelAnswer = LlmAnswer & { readonly message: LlmChatMessage };

/** Models whose traits are remembered. A message can name any model. */
const MAX_MODELS = 64;
/** Schemas whose format is remembered for each model. */
const MAX_SCHEMAS = 64;

/** One thread's client for one endpoint. */
export class ModelClient {
  readonly settings: ModelSettings;
  readonly #ports: ModelPorts;
  readonly #traits = new Map<string, ModelTraits>();

  constructor(settings: ModelSettings, ports: ModelPorts) {
    this.settings = settings;
    this.#ports = ports;
  }

  /** The expected duration of a message, in units of 100 generated tokens. Throws TypeError for a bad field. */
  weigh(message: unknown): number {
    return chatRequest(message, this.settings.chat).weight;
  }

  /** Returns the model that a message is for. Throws TypeError for a bad field, or for one that has no JSON form. */
  check(message: unknown): string {
    const { body, model } = this.#requestOf(message);
    JSON.stringify(body(undefined, new Set()));
    return model;
  }

  #requestOf(message: unknown): ChatRequest {
    const { chat, limits } = this.settings;
    const request = chatRequest(message, chat);
    const { model } = request;
    if (model !== chat.model && Object.values(limits).some((each) => each?.nanoUsd !== undefined))
      throw new TypeError(
        `model: expected ${chat.model}, whose price the usd budget uses, got ${model}`,
      );
    return request;
  }

  /**
   * Completes text, an `LlmMessage`, or any other value as JSON. Rejects with LlmError, with the signal's reason, or
   * with TypeError for a bad field.
   */
  async complete(message: unknown, call: ModelCall): Promise<ModelAnswer> {
    const { chat, omitted } = this.settings;
    const request = this.#requestOf(message);
    const { model } = request;
    const traits = this.#traits.get(model) ?? {
      omitted: new Set(omitted),
      needsHigherLimit: false,
      demandsLimit: false,
      contextTokens: Number.POSITIVE_INFINITY,
      ignoresFormat: false,
      outputFormats: new Map(),
      overrunTokens: 0,
    };
    setNewest(this.#traits, model, traits, MAX_MODELS);
    const run = (asked: ChatRequest): Promise<ModelAnswer> =>
      inModelSpan(this.settings, asked, () =>
        runCompletion(this.settings, this.#ports, traits, asked, call),
      );
    const { output } = call;
    if (output === undefined) return run(request);
    const requestAs = (format: OutputFormat, isDescribed: boolean): ChatRequest => {
      const wanted = { ...output, isDescribed };
      return chatRequest(withOutput(fieldsOf(message), wanted, format, chat.system), chat);
    };
    const runAs = (format: OutputFormat): Promise<ModelAnswer> => {
      const [plain, described] = [requestAs(format, output.isDescribed), requestAs(format, true)];
      // Chosen when the request leaves, so that calls that wait for a slot profit from the first answers.
      const body: ChatRequest["body"] = (...args) =>
        (traits.ignoresFormat ? described : plain).body(...args);
      return run({ ...described, body });
    };
    if (!output.isEnforced) return runAs("prompt");
    // The caller describes the schema after an answer that did not fit.
    traits.ignoresFormat ||= output.isDescribed;
    // A refusal may be about this schema alone, or about a format together with tools.
    const key = JSON.stringify([output.schema, "tools" in fieldsOf(message)]);
    for (let i = OUTPUT_FORMATS.indexOf(traits.outputFormats.get(key) ?? "json_schema"); ; i++) {
      try {
        const answer = await runAs(OUTPUT_FORMATS[i]);
        if (i > 0) setNewest(traits.outputFormats, key, OUTPUT_FORMATS[i], MAX_SCHEMAS);
        traits.ignoresFormat ||= isProse(answer);
        return answer;
      } catch (error) {
        if (i === OUTPUT_FORMATS.length - 1 || !refusesFormat(error)) throw error;
      }
    }
  }

  /**
   * Like {@link complete}, but yields the deltas and returns the answer. Leaving the loop aborts the request. Deltas are
   * buffered, so a slow reader holds neither a connection nor budget.
   */
  async *stream(message: unknown, call: ModelCall): AsyncGenerator<LlmDelta, ModelAnswer> {
    const left = new AbortController();
    const abort = (): void => left.abort(call.signal.reason);
    call.signal.throwIfAborted();
    call.signal.addEventListener("abort", abort, { once: true });
    const deltas: LlmDelta[] = [];
    let isSettled = false;
    let wake = (): void => {};
    const onDelta = (delta: LlmDelta): void => {
      call.onDelta?.(delta);
      deltas.push(delta);
      wake();
    };
    const settle = (): void => {
      call.signal.removeEventListener("abort", abort);
      isSettled = true;
      wake();
    };
    const answer = this.complete(message, { ...call, signal: left.signal, onDelta });
    answer.then(settle, settle);
    try {
      while (!isSettled || deltas.length > 0) {
        if (deltas.length === 0)
          await new Promise<void>((resolve) => {
            wake = resolve;
          });
        for (const delta of deltas.splice(0)) {
          call.signal.throwIfAborted();
          yield delta;
        }
      }
      return await answer;
    } finally {
      left.abort();
    }
  }
}

/** Whether a finished answer to a request for JSON is something else, as at Anthropic's compatible endpoint. */
function isProse({ finish, json, refusal, toolCalls }: LlmAnswer): boolean {
  return finish === "stop" && (json ?? refusal ?? toolCalls) === undefined;
}
