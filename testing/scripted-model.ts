/** A language model for `testMesh` that answers from a script. Retries, budgets and the back-off are the real ones. */

import { InvalidOptionError, MeshError } from "../base/api/actor/errors.ts";
import type { LlmAgentOptions, LlmChatMessage } from "../base/api/mesh/llm-api.ts";
import { untilAborted } from "../base/platform/until-aborted.ts";
import { EndpointError } from "../features/llm/endpoint-error.ts";
import {
  CallerError,
  type ChatExchange,
  type ChatTransport,
} from "../features/llm/openai-transport.ts";

/** A chat request as an endpoint would get it. */
export interface ScriptedRequest {
  readonly model: string;
  readonly messages: readonly LlmChatMessage[];
  // biome-ignore lint/suspicious/noExplicitAny: tests look into `tools`, `response_format` and other fields
  readonly [field: string]: any;
}

/** One answer of a scripted model. */
export interface ScriptedReply {
  /** Streamed word by word. */
  readonly text?: string;
  /** Written as JSON, in place of `text`. */
  readonly json?: unknown;
  /** `input` is written as JSON; a string is written as it is. */
  readonly toolCalls?: readonly { readonly name: string; readonly input?: unknown }[];
  readonly refusal?: string;
  /** Fails the request with this HTTP status, such as 429, and `text` as the error. */
  readonly status?: number;
  /** Virtual time until the answer begins, ms. Default 0. */
  readonly delayMs?: number;
}

/** A reply, its text, or a function that makes one from the request. */
export type ScriptStep =
  | string
  | ScriptedReply
  | ((request: ScriptedRequest) => string | ScriptedReply | Promise<string | ScriptedReply>);

/** The `llm` option of `testMesh` for a scripted model. Four characters count as one token. */
export interface ScriptedLlm extends Partial<LlmAgentOptions> {
  /** The step for every request, or a list with one step for each request in turn. */
  readonly script: ScriptStep | readonly ScriptStep[];
}

/** Waits in virtual time. */
export type Sleep = (delayMs: number, signal: AbortSignal) => Promise<void>;

const REPLY_FIELDS: readonly string[] = [
  "text",
  "json",
  "toolCalls",
  "refusal",
  "status",
  "delayMs",
];
const CHARACTERS_PER_TOKEN = 4;

/** One script. It keeps its position when the mesh crashes, as a real endpoint would. */
export class ScriptedModel {
  readonly #script: ScriptedLlm["script"];
  #requests = 0;

  constructor(script: ScriptedLlm["script"]) {
    this.#script = script;
  }

  /** One thread's connection to the model. */
  transport(sleep: Sleep): ChatTransport {
    return {
      enter: async () => () => {},
      send: (body, exchange) => this.#answer(JSON.stringify(body), exchange, sleep),
    };
  }

  async #answer(body: string, exchange: ChatExchange, sleep: Sleep): Promise<boolean> {
    const { signal, onChunk, silenceMs = Number.POSITIVE_INFINITY } = exchange;
    const timeoutMs = Math.min(exchange.timeoutMs, silenceMs);
    const number = ++this.#requests;
    const request: ScriptedRequest = JSON.parse(body);
    exchange.onSend();
    const reply = await untilAborted(this.#replyTo(number, request), [signal]);
    const { json, toolCalls = [], refusal, status, delayMs = 0 } = reply;
    const text = json === undefined ? (reply.text ?? "") : JSON.stringify(json);
    if (delayMs > 0) await sleep(Math.min(delayMs, timeoutMs), signal);
    if (delayMs > timeoutMs)
      throw new MeshError("MESH_REMOTE_TIMEOUT", `no answer within ${timeoutMs} ms (timeoutMs)`);
    if (status !== undefined) throw new EndpointError(status, text);
    const calls = toolCalls.map(({ name, input = {} }, index) => ({
      index,
      id: `call_${number}_${index}`,
      type: "function",
      function: { name, arguments: typeof input === "string" ? input : JSON.stringify(input) },
    }));
    const say = (delta: object, finish_reason?: string): void =>
      onChunk({ choices: [{ index: 0, delta, finish_reason }] });
    for (const content of text.match(/\s*\S+|\s+/g) ?? []) say({ content });
    if (refusal !== undefined) say({ refusal });
    if (calls.length > 0) say({ tool_calls: calls });
    say({}, calls.length > 0 ? "tool_calls" : "stop");
    const written = [text, refusal, ...calls.map((call) => call.function.arguments)].join("");
    const prompt_tokens = tokensOf(JSON.stringify([request.messages, request.tools]));
    onChunk({ choices: [], usage: { prompt_tokens, completion_tokens: tokensOf(written) } });
    return true;
  }

  async #replyTo(number: number, request: ScriptedRequest): Promise<ScriptedReply> {
    const script = this.#script;
    try {
      if (Array.isArray(script) && number > script.length)
        throw new MeshError("MESH_SCRIPT_ENDED", `llm.script has no step for request ${number}`);
      const step = (Array.isArray(script) ? script[number - 1] : script) as ScriptStep;
      const reply = typeof step === "function" ? await step(request) : step;
      if (typeof reply === "string") return { text: reply };
      const isReply =
        Object(reply) === reply && Object.keys(reply).every((name) => REPLY_FIELDS.includes(name));
      if (isReply) return reply;
      throw new InvalidOptionError("reply", reply, `text, or some of ${REPLY_FIELDS.join(", ")}`);
    } catch (cause) {
      throw new CallerError(cause);
    }
  }
}

function tokensOf(text: string): number {
  return Math.ceil(text.length / CHARACTERS_PER_TOKEN);
}
