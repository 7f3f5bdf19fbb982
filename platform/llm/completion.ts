/**
 * One call to a model, with all its attempts. An attempt waits for a connection, then for the shared pause, and then
 * reserves its maximum cost, of which the unused part is refunded.
 */
import { setTimeout as delay } from "node:timers/promises";
import type { Clock, Log, Random } from "../../api/actor/ports.ts";
import { type LlmAnswer, type LlmDelta, LlmError } from "../../api/mesh/llm-api.ts";
import { backOffMs } from "../back-off.ts";
import { originOf } from "../http/http-pool.ts";
import { isRetryableError, isTooLong, TOO_LONG, wasNeverSent } from "../http/http-retry.ts";
import { untilAborted } from "../until-aborted.ts";
import type { ModelChoice } from "./chat-choice.ts";
import {
  amountOf,
  type ChatRequest,
  DEFAULT_MAX_TOKENS,
  LIMIT_FIELDS,
  optionalMessageFields,
} from "./chat-request.ts";
import { ChatResponse } from "./chat-response.ts";
import { EndpointError } from "./endpoint-error.ts";
import type { Fields } from "./json-fields.ts";
import type { Amount, BudgetTree, Refusal } from "./llm-budget.ts";
import { HOUR_MS, type ModelSettings, NANO_USD } from "./model-settings.ts";
import { CallerError, type ChatTransport, NOT_A_COMPLETION } from "./openai-transport.ts";
import type { OutputFormat, OutputRequest } from "./output-formats.ts";
import type { SharedBackoff } from "./shared-backoff.ts";

/** What a client uses for all its calls. */
export interface ModelPorts {
  readonly transport: ChatTransport;
  readonly clock: Clock;
  /** Absent for unlimited spending. */
  readonly budget?: BudgetTree;
  /** Resolves when what has been spent and reserved would survive a crash. */
  readonly saveSpending?: (() => Promise<unknown>) | undefined;
  /** Absent if a rate limit concerns only the call that meets it, and counts as one of its attempts. */
  readonly pause?: {
    readonly shared: SharedBackoff;
    readonly log: Log;
    /** Called when a pause begins on this thread. */
    onBegin(): void;
  };
}

/** The caller's side of one call. */
export interface ModelCall {
  /** Ends the request and every wait at once. The call rejects with the signal's reason. */
  readonly signal: AbortSignal;
  /** The registry row whose cluster and sector budgets pay. Default 0. */
  readonly agent?: number;
  /** Retries until the signal aborts, instead of `attempts` times. */
  readonly hasDeadline?: boolean;
  /** Gets the answer in pieces. What it throws ends the call. */
  readonly onDelta?: ((delta: LlmDelta) => void) | undefined;
  /** Whether the caller can discard output after a `restart` delta. Otherwise a stream that breaks is not retried. */
  readonly canRestart?: boolean;
  /** `onDelta` gets no pieces of tool calls, so these alone do not prevent another attempt. */
  readonly omitsToolDeltas?: boolean;
  /** Asks for JSON, in a form that the endpoint accepts. */
  readonly output?: OutputRequest | undefined;
  /** Told what the call waits for. */
  readonly waitsFor?: (what: string) => void;
  /** Default: a real timer. */
  readonly sleep?: (delayMs: number, signal: AbortSignal) => Promise<void>;
  /** For jitter. Default: `Math.random`. */
  readonly random?: Random;
}

/** What a client has learned about a model. */
export interface ModelTraits {
  /** Request fields that it refuses. */
  readonly omitted: Set<string>;
  /** It has used up the default limit by reasoning, or in a tool call or JSON. */
  needsHigherLimit: boolean;
  /** By schema, the format in which it has last accepted that. */
  readonly outputFormats: Map<string, OutputFormat>;
  /** The most by which it has exceeded a limit. xAI's limit does not cover reasoning. */
  overrunTokens: number;
}

/** The call does not fit into what is left of a budget. */
export class BudgetError extends LlmError {
  /** The budget and what is left of it. */
  readonly expected: string;
  /** The call's maximum cost. */
  readonly received: string;
  readonly left: Amount;

  constructor({ node, left }: Refusal, most: Amount) {
    const expected = `within the budget of ${node}: ${format(left)} left`;
    const received = `a call of up to ${format(most)}`;
    super("MESH_LLM_BUDGET", `${received} is not ${expected}`);
    this.expected = expected;
    this.received = received;
    this.left = left;
  }
}

type Answered = LlmAnswer & ModelChoice;

/** An attempt that got no answer. */
interface Failed {
  readonly error: unknown;
  /** The fields that it sent. */
  readonly body: Fields;
}

/** The default limit for a model that has used up {@link DEFAULT_MAX_TOKENS} without a usable answer. */
const HIGHER_LIMIT = 16_384;
/** The default limits of a request grow with `maxTokens`, so that every answer within it arrives. */
const MIN_TIMEOUT_MS = 120_000;
const TIMEOUT_MS_PER_TOKEN = 100;
const MIN_RESPONSE_BYTES = 4_194_304;
const RESPONSE_BYTES_PER_TOKEN = 2_048;
const RESPONSE_BYTES_PER_LOGPROB = 256;
/** Minimum polling interval while waiting for other calls to release their reservations, ms. */
const LOOK_MS = 20;
/** After a pause, calls are spread over a tenth of its length, but at most this long, ms. */
const MAX_SPREAD_MS = 1000;
const NOTHING: Amount = { nanoUsd: 0, tokens: 0 };
/** A gateway stopped waiting for a model that may have finished. */
const GATEWAY_TIMEOUTS: ReadonlySet<number> = new Set([504, 524]);
/** A gateway lost the model's response. A stream has its status before any output, but a whole answer does not. */
const GATEWAY_FAILURES: ReadonlySet<number> = new Set([502, 520]);
const CODES = {
  rejected: "MESH_LLM_REJECTED",
  "no-credit": "MESH_LLM_NO_CREDIT",
  refused: "MESH_REMOTE_REFUSED",
} as const;

/** Makes one call. */
export function runCompletion(
  settings: ModelSettings,
  ports: ModelPorts,
  traits: ModelTraits,
  request: ChatRequest,
  call: ModelCall,
): Promise<Answered> {
  const { transport, clock, budget, saveSpending, pause } = ports;
  const { attempts, backOff } = settings;
  const { mostPromptTokens, choices } = request;
  const { signal } = call;
  const origin = originOf(settings.endpoint.url);
  /** Fields that this call leaves out. Other calls do so only once that has helped. */
  const ownOmitted = new Set<string>();
  /** The response whose deltas the caller has. */
  let shown: ChatResponse | undefined;
  /** The caller has output that it cannot discard. */
  let isCommitted = false;
  let pauseReason = "too many calls";

  /** Without a limit from the user, an answer that is cut off and therefore useless gets more tokens. */
  async function run(): Promise<Answered> {
    const { maxTokens } = request;
    if (maxTokens !== undefined) return retry(maxTokens);
    if (traits.needsHigherLimit) return withHigherLimit(DEFAULT_MAX_TOKENS);
    const first = retry(DEFAULT_MAX_TOKENS);
    const isUseless = (answer: Answered): boolean =>
      ranOutReasoning(answer) ||
      (answer.finish === "length" && Boolean(answer.toolCalls ?? call.output));
    const ranOut = await first.then(isUseless, (error) => error?.cause?.isOutOfTokens);
    const hasLimit = LIMIT_FIELDS.some((field) => !traits.omitted.has(field));
    if (!ranOut || !hasLimit || isCommitted) return first;
    try {
      const answer = await withHigherLimit(2 * DEFAULT_MAX_TOKENS);
      traits.needsHigherLimit = true;
      return answer;
    } catch (error) {
      const isTooMuch =
        error instanceof BudgetError || (error as LlmError)?.code === CODES.rejected;
      if (isTooMuch) return first;
      throw error;
    }
  }

  /** Asks for {@link HIGHER_LIMIT}, or for half of what the budget has left, but for at least `least`. */
  async function withHigherLimit(least: number): Promise<Answered> {
    for (let maxTokens = HIGHER_LIMIT; ; ) {
      try {
        return await retry(maxTokens);
      } catch (error) {
        if (!(error instanceof BudgetError)) throw error;
        const { nanoUsd, tokens } = mostOf(maxTokens);
        const share = Math.min(error.left.tokens / tokens, error.left.nanoUsd / (nanoUsd || 1));
        if (share >= 1 || maxTokens === least) throw error;
        maxTokens = Math.max(least, Math.floor((maxTokens * share) / 2));
      }
    }
  }

  async function retry(maxTokens: number): Promise<Answered> {
    for (let attempt = 1; ; ) {
      const outcome = await attemptOnce(maxTokens);
      if (!("error" in outcome)) return outcome;
      const { error, body } = outcome;
      const said = error instanceof EndpointError ? error : undefined;
      const kind = said?.kind(clock.nowMs()) ?? (isPermanent(error) ? "refused" : "transient");
      const why = reasonOf(error);
      const failure = (code: string, text: string): LlmError =>
        new LlmError(code, text, { cause: error, status: said?.status });
      if (isTooLong(error)) throw failure(TOO_LONG, why);
      if (kind === "rejected" && said && omitRefusedField(said, body)) continue;
      if (kind !== "transient" && kind !== "rate-limited")
        throw failure(CODES[kind], `${origin}: ${why}`);
      const askedMs = said?.waitMs(clock.nowMs());
      const isPaused = kind === "rate-limited" && pause !== undefined;
      if (isPaused) beginPause(pause, askedMs, why);
      if (isCommitted)
        throw failure("MESH_REMOTE_BROKEN", `${origin} broke off its answer: ${why}`);
      if (isPaused) continue;
      if (!call.hasDeadline && attempt >= attempts) {
        const text = `${origin} has not answered in ${attempt} attempts: ${why}`;
        throw failure("MESH_REMOTE_UNAVAILABLE", text);
      }
      const waitMs = askedMs ?? backOffMs(backOff, attempt, chance());
      attempt++;
      await wait(waitMs, `${origin}: ${why}`);
    }
  }

  /** Leaves out a field that the endpoint refuses and that the user did not ask for. False if there is none. */
  function omitRefusedField(error: EndpointError, body: Fields): boolean {
    if (isCommitted) return false;
    // The limit changes its name at most once, and is never dropped: budgets depend on it.
    const isRenamed = LIMIT_FIELDS.some((field) => ownOmitted.has(field));
    const optional = [
      "stream_options",
      ...(isRenamed ? [] : LIMIT_FIELDS),
      "stream",
      ...(settings.optional ?? []),
    ];
    const sent = [
      ...optional.filter((field) => field in body),
      ...optionalMessageFields(body.messages),
    ];
    const refused = sent.find((field) => error.refuses(field));
    if (refused !== undefined) ownOmitted.add(refused);
    return refused !== undefined;
  }

  async function attemptOnce(maxTokens: number): Promise<Answered | Failed> {
    signal.throwIfAborted();
    // Wait for a connection first, so that queued calls reserve no budget.
    const leave = await transport.enter(signal);
    let slot: number | undefined;
    const bill = { cost: NOTHING };
    try {
      await waitOutPause();
      const most = mostOf(maxTokens);
      slot = budget && (await reserve(budget, most));
      if (saveSpending) await untilAborted(saveSpending(), [signal]);
      return await send(maxTokens, most, bill);
    } finally {
      if (slot !== undefined) budget?.settle(slot, bill.cost);
      // Until the refund is saved, a crash only counts too much.
      if (slot !== undefined) saveSpending?.().catch(() => {});
      leave();
    }
  }

  /** Makes one request, and keeps `bill` at what it may have cost so far. */
  async function send(
    maxTokens: number,
    most: Amount,
    bill: { cost: Amount },
  ): Promise<Answered | Failed> {
    const body = request.body(maxTokens, fieldsToOmit());
    const response = new ChatResponse(choices, clock, (delta) => show(delta, response));
    const bytesPerToken =
      RESPONSE_BYTES_PER_TOKEN + RESPONSE_BYTES_PER_LOGPROB * (Number(body.top_logprobs) || 0);
    const {
      timeoutMs = Math.min(HOUR_MS, Math.max(MIN_TIMEOUT_MS, TIMEOUT_MS_PER_TOKEN * maxTokens)),
      maxResponseBytes = MIN_RESPONSE_BYTES + bytesPerToken * maxTokens * choices,
    } = settings;
    let sentMs = clock.nowMs();
    let error: unknown;
    signal.throwIfAborted();
    try {
      response.isDone = await transport.send(body, {
        signal,
        timeoutMs,
        maxResponseBytes,
        onSend: () => {
          sentMs = clock.nowMs();
          bill.cost = most;
        },
        onChunk: (chunk) => {
          signal.throwIfAborted();
          response.add(chunk);
        },
      });
    } catch (thrown) {
      error = thrown;
    }
    const { usage, isWhole } = response;
    if (usage !== undefined) {
      const cost = amountOf(settings.chat, usage.promptTokens, usage.completionTokens);
      // An unfinished model may have written more than was reported.
      if (isWhole || cost.tokens > most.tokens) bill.cost = cost;
      const overrun = usage.completionTokens - maxTokens * choices;
      traits.overrunTokens = Math.max(traits.overrunTokens, overrun);
    } else if (response.estimatedTokens === 0 && isUnbilled(error, body)) bill.cost = NOTHING;
    if (error instanceof CallerError) throw error.cause;
    signal.throwIfAborted();
    // A complete answer has been billed, so it is used even if the stream failed afterwards.
    if (isWhole) return answered(response, bill.cost, sentMs, maxTokens);
    return { error: error ?? new Error("the stream ended prematurely"), body };
  }

  /** This call's own finding about the limit's name takes precedence over an earlier one. */
  function fieldsToOmit(): ReadonlySet<string> {
    const omitted = new Set([...traits.omitted, ...ownOmitted]);
    if (LIMIT_FIELDS.some((field) => ownOmitted.has(field)))
      for (const field of LIMIT_FIELDS) if (!ownOmitted.has(field)) omitted.delete(field);
    return omitted;
  }

  function answered(
    response: ChatResponse,
    cost: Amount,
    sentMs: number,
    maxTokens: number,
  ): Answered {
    const { usage, firstMs, estimatedTokens } = response;
    const nowMs = clock.nowMs();
    const omitted = fieldsToOmit();
    traits.omitted.clear();
    for (const field of omitted) traits.omitted.add(field);
    pause?.shared.clear();
    restartBefore(response);
    const [first, ...alternatives] = response.results(request.wantsJson);
    // Some servers report `tool_calls` even for a call that the limit has cut off.
    const isCutOff =
      (usage?.completionTokens ?? 0) >= maxTokens &&
      first.toolCalls?.some(({ input }) => input === undefined);
    return {
      ...first,
      ...(isCutOff && { finish: "length" }),
      ...(alternatives.length > 0 && { alternatives }),
      promptTokens: usage?.promptTokens ?? mostPromptTokens,
      completionTokens: usage?.completionTokens ?? estimatedTokens,
      ...(usage?.reasoningTokens && { reasoningTokens: usage.reasoningTokens }),
      usd: cost.nanoUsd / NANO_USD,
      firstTokenMs: (firstMs ?? nowMs) - sentMs,
      totalMs: nowMs - sentMs,
    };
  }

  function show(delta: LlmDelta, response: ChatResponse): void {
    const { onDelta, canRestart, omitsToolDeltas } = call;
    if (onDelta === undefined || (omitsToolDeltas && delta.type === "tool-call")) return;
    try {
      restartBefore(response);
      shown = response;
      // Reasoning is not part of the answer, so repeating it does no harm.
      isCommitted ||= !canRestart && delta.type !== "reasoning";
      onDelta(delta);
    } catch (error) {
      throw new CallerError(error);
    }
  }

  function restartBefore(response: ChatResponse): void {
    if (shown !== undefined && shown !== response) call.onDelta?.({ type: "restart" });
  }

  function mostOf(maxTokens: number): Amount {
    const completionTokens = maxTokens * choices + traits.overrunTokens;
    return amountOf(settings.chat, mostPromptTokens, completionTokens);
  }

  /** Returns the call's slot. Waits while other calls' reservations are in the way. Throws BudgetError. */
  async function reserve(budget: BudgetTree, most: Amount): Promise<number> {
    const untilMs = clock.nowMs() + (settings.timeoutMs ?? MIN_TIMEOUT_MS);
    for (;;) {
      const reserved = budget.reserve(call.agent ?? 0, most);
      if ("call" in reserved) return reserved.call;
      const { refusal } = reserved;
      if (refusal.final || clock.nowMs() >= untilMs) throw new BudgetError(refusal, most);
      const why = `budget of ${refusal.node}: calls in flight have reserved the remainder`;
      await wait(LOOK_MS * (1 + 4 * chance()), why);
    }
  }

  /** Pauses all threads on all nodes. This call's next attempt waits like any other. */
  function beginPause(
    { shared, log, onBegin }: NonNullable<ModelPorts["pause"]>,
    askedMs: number | undefined,
    why: string,
  ): void {
    const nowMs = clock.nowMs();
    const strikes = shared.strike(nowMs);
    const isNew = shared.waitMs(nowMs) === 0;
    shared.begin(nowMs + (askedMs ?? backOffMs(backOff, strikes, chance())));
    pauseReason = `too many calls: ${why}`;
    if (!isNew) return;
    onBegin();
    if (strikes === attempts)
      log.warn({ why, pauses: strikes }, `${origin} keeps rate-limiting; calls are waiting`);
  }

  /** Waits out the shared pause, plus jitter so that calls do not all resume at once. */
  async function waitOutPause(): Promise<void> {
    for (;;) {
      const waitMs = pause?.shared.waitMs(clock.nowMs()) ?? 0;
      if (waitMs === 0) return;
      const spreadMs = chance() * Math.min(MAX_SPREAD_MS, waitMs / 10);
      await wait(waitMs + spreadMs, `${origin}: ${pauseReason}`);
    }
  }

  async function wait(delayMs: number, why: string): Promise<void> {
    const { sleep, waitsFor } = call;
    signal.throwIfAborted();
    waitsFor?.(why);
    await untilAborted(sleep?.(delayMs, signal) ?? delay(delayMs, undefined, { signal }), [signal]);
  }

  function chance(): number {
    return call.random?.next() ?? Math.random();
  }

  return run();
}

/** Whether reasoning, rather than the answer, used most of the tokens before the limit was reached. */
function ranOutReasoning(answer: Answered): boolean {
  const { finish, text, toolCalls, reasoning = "", reasoningTokens = 0, completionTokens } = answer;
  if (finish !== "length") return false;
  const written = text.length + (toolCalls?.[0].arguments.length ?? 0);
  return written === 0 || reasoning.length > written || 2 * reasoningTokens > completionTokens;
}

/** Whether a failure without any output shows that the model did not work on the request. */
function isUnbilled(error: unknown, body: Fields): boolean {
  if (!(error instanceof EndpointError))
    return wasNeverSent(error) || Object(error).code === NOT_A_COMPLETION;
  if (error.isOutOfTokens || GATEWAY_TIMEOUTS.has(error.status)) return false;
  return body.stream === true || !GATEWAY_FAILURES.has(error.status);
}

function isPermanent(error: unknown): boolean {
  return !isRetryableError(error) || Object(error).code === NOT_A_COMPLETION;
}

function reasonOf(error: unknown): string {
  if (error instanceof EndpointError) return `${error.status} ${error.message}`.trim();
  const { message, code } = Object(error);
  // A JSON error quotes the response.
  return String(message || code).replaceAll(/\p{Cc}/gu, " ");
}

function format({ nanoUsd, tokens }: Amount): string {
  return [
    ...(Number.isFinite(nanoUsd) ? [`${nanoUsd / NANO_USD} USD`] : []),
    ...(Number.isFinite(tokens) ? [`${tokens} tokens`] : []),
  ].join(" and ");
}
