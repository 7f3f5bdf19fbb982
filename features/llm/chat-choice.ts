/** Assembles one completion from its streamed deltas, or from a whole message. */

import type {
  LlmChatMessage,
  LlmChoice,
  LlmDelta,
  LlmPart,
  LlmToolCall,
} from "../../base/api/mesh/llm-api.ts";
import { isRecord, parseJson } from "../../base/coordination/primitives/values.ts";
import { type Fields, fieldsOf, listOf, textOf } from "./json-fields.ts";

/** A completion with its assistant message. */
export type ModelChoice = LlmChoice & { readonly message: LlmChatMessage };

/** Strings that arrive in pieces. Any other string, such as a role or an id, is repeated whole. */
const PIECEWISE =
  /^(?:text|refusal|reasoning|reasoning_content|thinking|summary|transcript|arguments|input)$/;
/** Types of list items that the next item of the same type continues. */
const CONTINUED = /^(?:text|refusal|thinking|reasoning\.text|reasoning\.summary)$/;
/** Fields that DeepSeek and OpenRouter want back with a tool call, even if the model did not reason. */
const KEPT_EMPTY = ["reasoning_content", "reasoning_details"];
/** Finish reasons of an answer that was withheld. */
const FILTERED: ReadonlySet<string> = new Set(["content_filter", "refusal"]);
/** What Mistral, and gateways to Anthropic and Gemini, say in place of `length`. */
const CUT_OFF = /^(?:model_length|max_tokens|model_context_window_exceeded)$/i;

/** One completion, as far as it has arrived. */
export class ChatChoice {
  /** The finish reason; empty until the endpoint gives one. */
  finish = "";
  /** What Gemini adds to the reason after a colon, such as `PROHIBITED_CONTENT`. */
  finishDetail = "";
  /** The message came in one piece, not as deltas. */
  hasWholeMessage = false;
  readonly #emit: (delta: LlmDelta) => void;
  /** The message without its content and tool calls. Unknown fields are kept, because some must be sent back. */
  readonly #message: Fields = {};
  readonly #parts: Fields[] = [];
  readonly #calls: Fields[] = [];
  readonly #logprobs: Fields = {};
  /** Decoded, because pieces of base64 cannot be joined. */
  readonly #audio: Buffer[] = [];
  #reasoning = "";

  constructor(emit: (delta: LlmDelta) => void) {
    this.#emit = emit;
  }

  /** Adds an entry of a response's `choices`. */
  add(choice: Fields): void {
    const isWhole = !isRecord(choice.delta) && isRecord(choice.message);
    this.hasWholeMessage ||= isWhole;
    const { content, tool_calls: calls, ...rest } = fieldsOf(choice.delta ?? choice.message);
    merge(this.#message, rest);
    for (const name of KEPT_EMPTY)
      if (Object(rest[name]).length === 0) this.#message[name] ??= rest[name];
    merge(this.#logprobs, fieldsOf(choice.logprobs));
    const audio = textOf(fieldsOf(rest.audio).data);
    if (audio !== "") this.#audio.push(Buffer.from(audio, "base64"));
    this.#piece("reasoning", textOf(rest.reasoning_content) || textOf(rest.reasoning));
    this.#piece("refusal", textOf(rest.refusal));
    this.#addContent(content);
    for (const call of listOf(calls)) this.#addCall(call, isWhole);
    const reason = textOf(choice.finish_reason);
    if (reason !== "") [this.finish, this.finishDetail = ""] = reason.split(/:\s*/);
    if (CUT_OFF.test(reason)) this.finish = "length";
  }

  /** The finish reason with its detail. */
  get reason(): string {
    return this.finishDetail === "" ? this.finish : `${this.finish}: ${this.finishDetail}`;
  }

  /** The completion. `wantsJson` parses its text. */
  result(wantsJson: boolean): ModelChoice {
    const { finish } = this;
    const partsOf = (type: string): string =>
      this.#parts.map((part) => (part.type === type ? textOf(part[type]) : "")).join("");
    const text = partsOf("text");
    const parts = this.#parts.some(({ type }) => type !== "text") && (this.#parts as LlmPart[]);
    const refusal =
      textOf(this.#message.refusal) ||
      partsOf("refusal") ||
      (FILTERED.has(finish) ? `the endpoint withheld the answer (${this.reason})` : "");
    const calls = this.#calls.map(({ index: _, ...call }, place) => this.#completed(call, place));
    const legacy = this.#message.function_call;
    const toolCalls = (isRecord(legacy) ? [{ id: "call_0", function: legacy }] : calls).map(
      toolCallOf,
    );
    const json = wantsJson ? parseJson(text) : undefined;
    const message: Fields = { ...this.#message, role: "assistant" };
    message.content = parts || (text === "" && toolCalls.length > 0 ? null : text);
    if (calls.length > 0) message.tool_calls = calls;
    if (this.#audio.length > 0)
      fieldsOf(message.audio).data = Buffer.concat(this.#audio).toString("base64");
    return {
      text,
      finish,
      ...(toolCalls.length > 0 && { toolCalls }),
      ...(refusal !== "" && { refusal }),
      ...(json !== undefined && { json }),
      ...(parts && { parts }),
      ...(this.#reasoning !== "" && { reasoning: this.#reasoning }),
      ...(Object.keys(this.#logprobs).length > 0 && { logprobs: this.#logprobs }),
      message: message as LlmChatMessage,
    };
  }

  #piece(type: "text" | "reasoning" | "refusal", text: string): void {
    if (text === "") return;
    if (type === "reasoning") this.#reasoning += text;
    this.#emit({ type, text });
  }

  #addContent(content: unknown): void {
    if (content === "") return;
    const parts = typeof content === "string" ? [{ type: "text", text: content }] : listOf(content);
    for (const part of parts) {
      append(this.#parts, [part]);
      const { type, thinking } = part;
      if (type === "text" || type === "refusal") this.#piece(type, textOf(part[type]));
      this.#piece("reasoning", textOf(thinking));
      for (const { text } of listOf(thinking)) this.#piece("reasoning", textOf(text));
    }
  }

  #addCall(delta: Fields, isWhole: boolean): void {
    const tool = toolOf(delta);
    // llama.cpp and TGI have sent the arguments as an object.
    if (isRecord(tool.arguments)) tool.arguments = JSON.stringify(tool.arguments);
    let call = isWhole ? undefined : this.#continuedBy(delta);
    if (call === undefined) {
      call = {};
      this.#calls.push(call);
    }
    merge(call, delta);
    const name = textOf(toolOf(call).name);
    const index = this.#calls.indexOf(call);
    this.#emit({ type: "tool-call", index, name, text: argumentsOf(delta) });
  }

  /** The call that a delta continues. Gemini omits `index`, and Ollama has given all calls index 0. */
  #continuedBy(delta: Fields): Fields | undefined {
    const { index, id } = delta;
    const call =
      typeof index === "number"
        ? this.#calls.findLast((each) => each.index === index)
        : (this.#calls.findLast((each) => id && each.id === id) ?? this.#calls.at(-1));
    if (call === undefined || !toolOf(delta).name || !toolOf(call).name) return call;
    const isAnother =
      id && call.id
        ? id !== call.id
        : argumentsOf(delta) !== "" && parseJson(argumentsOf(call)) !== undefined;
    return isAnother ? undefined : call;
  }

  /** Fills in what endpoints require when the call is sent back to them. */
  #completed(call: Fields, place: number): Fields {
    if (argumentsOf(call) === "" && this.finish !== "length")
      fieldsOf(call.function).arguments = "{}";
    return { type: "function", ...call, id: textOf(call.id) || `call_${place}` };
  }
}

function toolOf(call: Fields): Fields {
  return fieldsOf(call.function ?? call.custom);
}

function argumentsOf(call: Fields): string {
  const tool = toolOf(call);
  return textOf(tool.arguments ?? tool.input);
}

function toolCallOf(call: Fields): LlmToolCall {
  const written = argumentsOf(call);
  const input = parseJson(written);
  return {
    id: textOf(call.id),
    name: textOf(toolOf(call).name),
    arguments: written,
    ...(input !== undefined && { input }),
  };
}

/** Adds a delta to what has arrived before. Empty values, which endpoints send as placeholders, are skipped. */
function merge(into: Fields, delta: Fields): Fields {
  for (const [name, value] of Object.entries(delta)) {
    if (value === null || value === "" || name === "__proto__") continue;
    const known = into[name];
    if (Array.isArray(value)) {
      if (value.length > 0) into[name] = append(Array.isArray(known) ? known : [], value);
    } else if (isRecord(value)) into[name] = merge(fieldsOf(known), value);
    else if (typeof value === "string" && PIECEWISE.test(name)) into[name] = textOf(known) + value;
    else into[name] = value;
  }
  return into;
}

function append(list: unknown[], items: readonly unknown[]): unknown[] {
  for (const item of items) {
    const last = fieldsOf(list.at(-1));
    const { type, index } = fieldsOf(item);
    if (CONTINUED.test(textOf(type)) && type === last.type && index === last.index)
      merge(last, item as Fields);
    else list.push(item);
  }
  return list;
}
