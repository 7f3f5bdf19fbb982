/** One request of `ctx.llm`: model calls and tool calls in turn, until the model gives a final answer. */

import { InvalidOptionError, MeshError } from "../../../base/api/actor/errors.ts";
import type { LlmAnswer, LlmChatMessage, LlmMessage } from "../../../base/api/mesh/llm-api.ts";
import type { KindContext } from "../../../base/api/named/kind-context.ts";
import type { LlmEvent, LlmRequest, LlmResult } from "../../../base/api/named/llm.ts";
import { Deferred } from "../../../base/platform/promises.ts";
import { untilAborted } from "../../../base/platform/until-aborted.ts";
import type { ModelCall, ModelClient } from "../../llm/model-client.ts";
import type { Wait } from "../runs/operation.ts";
import type { Run } from "../runs/run.ts";
import { perform } from "../runs/steps.ts";
import { digestOf, type Entry } from "../runs/stored/records.ts";
import { AnswerEvents } from "./answer-events.ts";
import { ModelSchema } from "./model-schema.ts";
import { Toolbox, type ToolCall } from "./toolbox.ts";

/** Default of `maxSteps`, and its upper limit. */
const DEFAULT_STEPS = 10;
const MAX_STEPS = 1000;

const RESTART: LlmEvent = Object.freeze({ type: "restart" });

/** The model clients for which the warning about a cut-off answer has already been logged. */
const warned = new WeakSet<ModelClient>();

type Answer = Awaited<ReturnType<ModelClient["complete"]>>;

/** The dependencies of {@link runToolLoop}. */
export interface LoopParts {
  readonly ctx: KindContext;
  readonly client: ModelClient;
  readonly call: ModelCall;
  /** The run that records the model and tool calls. Undefined in a stream action, which has no history. */
  readonly run: Run | undefined;
  /**
   * Whether text is yielded as it arrives. If false, an answer that breaks off can be retried without the reader
   * noticing.
   */
  readonly isStreamed: boolean;
}

/**
 * Runs one request of `ctx.llm`. Tools start and finish between two yielded events. In a generator action they
 * therefore run within one turn, and may use that turn's `ctx`.
 */
export async function* runToolLoop(
  parts: LoopParts,
  request: LlmRequest<unknown, unknown>,
): AsyncGenerator<LlmEvent, LlmResult<unknown>, void> {
  const { ctx, call } = parts;
  const { prompt, messages: earlier, tools, maxSteps = DEFAULT_STEPS, ...rest } = request;
  const { output, signal: _, ...fields } = rest as Record<string, unknown>;
  if (!Number.isInteger(maxSteps) || maxSteps < 1 || maxSteps > MAX_STEPS)
    throw new InvalidOptionError("maxSteps", maxSteps, `a whole number from 1 to ${MAX_STEPS}`);
  const messages = firstMessages(prompt, earlier);
  const toolbox = new Toolbox(ctx, tools);
  const { declarations } = toolbox;
  if (declarations.length > 0) fields.tools = declarations;
  const format = fields.response_format as Record<string, unknown> | undefined;
  const schema =
    output === undefined ? undefined : new ModelSchema("output", output, format, "response_format");
  let misfits = 0;
  let hasUsedTools = false;
  const spent = { promptTokens: 0, completionTokens: 0, usd: 0 };
  for (let steps = 1; ; steps++) {
    const message: Record<string, unknown> = { ...fields, messages: [...messages] };
    // An enforced output format keeps the model from calling tools. With tools, it is therefore enforced only after an
    // invalid answer (after two, if the model has not used a tool yet).
    const isEnforced = declarations.length === 0 || misfits > (hasUsedTools ? 0 : 1);
    const wanted = schema && askForOutput(message, schema, isEnforced, misfits > 0);
    const modelCall = { ...call, output: wanted, omitsToolDeltas: true };
    const answer = yield* askOnce({ ...parts, call: modelCall }, message);
    const { text, finish, refusal, toolCalls = [] } = answer;
    spent.promptTokens += answer.promptTokens;
    spent.completionTokens += answer.completionTokens;
    spent.usd += answer.usd;
    messages.push(withValidCalls(answer));
    if (finish === "length") {
      if (!parts.isStreamed) warnOfCut(parts, fields, answer);
      yield { type: "cut-off", completionTokens: answer.completionTokens };
    }
    if (toolCalls.length > 0) {
      if (finish === "length" && toolCalls.some(({ input }) => input === undefined))
        throw cutOff(toolCalls);
      if (steps === maxSteps) throw stepLimit(maxSteps, toolCalls);
      hasUsedTools = true;
      for (const { id, name, input } of toolCalls) yield { type: "tool-call", id, name, input };
      call.signal.throwIfAborted();
      ctx.waitsFor(`tools: ${namesOf(toolCalls)}`);
      const results = await untilAborted(toolbox.run(toolCalls, call.signal, parts.run), [
        call.signal,
      ]);
      for (const { id, content } of results)
        messages.push({ role: "tool", tool_call_id: id, content });
      yield* results;
      // A forced call would otherwise be forced again at every step.
      if (fields.tool_choice === "required" || Object(fields.tool_choice).type === "function")
        fields.tool_choice = "auto";
      continue;
    }
    const result = { text, finish, ...(refusal !== undefined && { refusal }), ...spent };
    if (schema === undefined) return { ...result, output: undefined, messages, steps };
    if (refusal !== undefined)
      throw new MeshError("MESH_LLM_REFUSAL", `the model refused: ${refusal}`);
    const checked = await schema.check("output", withoutFence(text));
    const { problem } = checked;
    if (problem === undefined) return { ...result, output: checked.value, messages, steps };
    if (steps === maxSteps || finish === "length") throw invalidOutput(problem, answer, steps);
    messages.push({ role: "user", content: `${problem}. Answer again, with only the JSON.` });
    misfits++;
    yield { type: "invalid-output", problem };
  }
}

async function* askOnce(
  parts: LoopParts,
  message: LlmMessage,
): AsyncGenerator<LlmEvent, Answer, void> {
  const { run, call, isStreamed } = parts;
  if (run === undefined) return yield* askModel(parts, message);
  const live = new Deferred<Wait>();
  const paired = new Deferred<Entry>();
  const recorded = perform(run, {
    type: "model",
    name: "",
    request: () => digestOf(JSON.stringify(["model", [message, call.output]])),
    onPaired: paired.resolve,
    // Only signal that the request must be made. This generator makes it below, because it has to yield the text.
    start: (wait) => new Promise(() => live.resolve(wait)),
  }) as Promise<Answer>;
  const ended = recorded.then(() => undefined);
  // Avoid an unhandled rejection if the reader stops iterating while the earlier events are replayed.
  ended.catch(() => {});
  const entry = await Promise.race([paired.promise, live.promise.then((it) => it.entry), ended]);
  const events = isStreamed && run.isRecorded && entry ? new AnswerEvents(run, entry) : undefined;
  // Replay the recorded events first: the steps that the action took for them precede the answer in the history.
  const earlier = events?.recorded() ?? [];
  yield* earlier;
  const wait = await Promise.race([live.promise, ended]);
  if (wait === undefined) {
    const { text } = await recorded;
    if (isStreamed && text !== "" && earlier.length === 0) yield { type: "text", text };
    return recorded;
  }
  let outcome: [isError: boolean, value: unknown] = [
    true,
    new Error("the action stopped reading the model's answer"),
  ];
  try {
    if (earlier.length > 0) {
      events?.add(RESTART);
      yield RESTART;
    }
    outcome = [false, yield* askModel(parts, message, events)];
  } catch (error) {
    outcome = [true, error];
  } finally {
    events?.end(!outcome[0]);
    wait.history.settle(wait, ...outcome);
  }
  return recorded;
}

async function* askModel(
  { ctx, client, call, isStreamed }: LoopParts,
  message: LlmMessage,
  events?: AnswerEvents,
): AsyncGenerator<LlmEvent, Answer, void> {
  call.signal.throwIfAborted();
  ctx.waitsFor("the model");
  if (!isStreamed) return await client.complete(message, call);
  // If the reader leaves early, the call's signal ends the request.
  for (const deltas = client.stream(message, call); ;) {
    const { done, value } = await deltas.next();
    call.signal.throwIfAborted();
    if (done) return value;
    if (value.type === "tool-call" || value.type === "restart") continue;
    events?.add({ type: value.type, text: value.text });
    yield { type: value.type, text: value.text };
    // After a `yield`, a generator action is in a new turn, so report again what the agent waits for.
    ctx.waitsFor("the model");
  }
}

/**
 * Logs a warning, once for each client, when an answer is cut off by a token limit that the user did not set.
 * `complete` yields no "cut-off" event, so the user might not notice otherwise.
 */
function warnOfCut({ ctx, client }: LoopParts, fields: LlmMessage, answer: Answer): void {
  const { maxTokens, max_tokens, max_completion_tokens } = fields;
  const own = maxTokens ?? max_tokens ?? max_completion_tokens ?? client.settings.chat.maxTokens;
  if (own !== undefined || warned.has(client)) return;
  warned.add(client);
  const text = `the model's answer was cut off after ${answer.completionTokens} tokens, and its \`finish\` is "length"; set maxTokens to allow more, or shorten the prompt if the model's context window is full`;
  ctx.log.warn({}, text);
}

function firstMessages(prompt: unknown, earlier: unknown = []): LlmChatMessage[] {
  if (!Array.isArray(earlier))
    throw new InvalidOptionError("messages", earlier, "a list of { role, content }");
  if (typeof prompt === "string") return [...earlier, { role: "user", content: prompt }];
  if (prompt === undefined && earlier.length > 0) return [...earlier];
  throw new InvalidOptionError("prompt", prompt, "text, or else `messages`");
}

/**
 * Adjusts `message` to ask for structured output, and returns the output format that the model client must add. The
 * request's own `response_format` takes precedence over the schema.
 */
function askForOutput(
  message: Record<string, unknown>,
  { json }: ModelSchema,
  isEnforced: boolean,
  isDescribed: boolean,
): ModelCall["output"] {
  const own = message.response_format;
  if (isEnforced && message.tools) message.tool_choice = "none";
  if (own === undefined) return { schema: json, isEnforced, isDescribed };
  if (isEnforced) return undefined;
  delete message.response_format;
  return { schema: Object(own).json_schema?.schema ?? { type: "object" }, isEnforced, isDescribed };
}

/**
 * The answer's message, with "{}" in place of tool arguments that are not JSON, because endpoints refuse a history with
 * such arguments. The tool's result tells the model about its mistake.
 */
function withValidCalls({ message, toolCalls = [] }: Answer): LlmChatMessage {
  if (!Array.isArray(message.tool_calls)) return message;
  const calls = message.tool_calls.map((call, i) =>
    toolCalls[i].input === undefined
      ? { ...call, function: { ...call.function, arguments: "{}" } }
      : call,
  );
  return { ...message, tool_calls: calls };
}

/** Endpoints that ignore `response_format` often put JSON into a Markdown code block. */
function withoutFence(text: string): string {
  return /^```(?:json)?\n([\s\S]*)\n```$/.exec(text.trim())?.[1] ?? text;
}

function namesOf(calls: readonly ToolCall[]): string {
  return JSON.stringify([...new Set(calls.map(({ name }) => name))]).slice(0, 200);
}

function cutOff(calls: readonly ToolCall[]): MeshError {
  const text = `the model's call of ${namesOf(calls.slice(-1))} was cut off; raise maxTokens`;
  return new MeshError("MESH_LLM_CUT_OFF", text);
}

function stepLimit(steps: number, calls: readonly ToolCall[]): MeshError {
  const text = `the model still calls ${namesOf(calls)} after ${steps} steps; raise maxSteps`;
  return new MeshError("MESH_LLM_STEP_LIMIT", text);
}

function invalidOutput(problem: string, { finish }: LlmAnswer, steps: number): MeshError {
  const why =
    finish === "length"
      ? "was cut off; raise maxTokens"
      : `does not fit the output schema after ${steps} steps`;
  return new MeshError("MESH_LLM_INVALID_OUTPUT", `the model's answer ${why}: ${problem}`);
}
