/**
 * One call to a model, with all its attempts. An attempt waits for a connection, then for a slot at the endpoint, and
 * then reserves its maximum cost, of which the unused part is refunded.
 */

import { setTimeout as delay } from "node:timers/promises";
import type { Clock, Random } from "../../base/api/actor/ports.ts";
import { type LlmAnswer, type LlmDelta, LlmError } from "../../base/api/mesh/llm-api.ts";
import { backOffMs } from "../../base/platform/back-off.ts";
import { wallNowMs } from "../../base/platform/clock.ts";
import { originOf } from "../../base/platform/http/http-pool.ts";
import {
  isRetryableError,
  isTooLong,
  TOO_LONG,
  wasNeverSent,
} from "../../base/platform/http/http-retry.ts";
import { untilAborted } from "../../base/platform/until-aborted.ts";
import { BudgetError } from "./budget-error.ts";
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
import type { RequestOutcome } from "./limit/adaptive-limit.ts";
import type { Amount, BudgetTree } from "./llm-budget.ts";
import { HOUR_MS, type ModelSettings, NANO_USD } from "./model-settings.ts";
import { CallerError, type ChatTransport } from "./openai-transport.ts";
import type { OutputFormat, OutputRequest } from "./output-formats.ts";
import { NOT_A_COMPLETION } from "./response-body.ts";
import type { Slot, SlotClient } from "./slot-client.ts";
import { askUnderBudget, askUnlimited, type LimitTraits } from "./token-limits.ts";

/** What a client uses for all its calls. */
export interface ModelPorts {
  readonly transport: ChatTransport;
  readonly clock: Clock;
  /** Absent for unlimited spending. */
  readonly budget?: BudgetTree;
  /** Resolves when what has been spent and reserved would survive a crash. */
  readonly saveSpending?: (() => Promise<unknown>) | undefined;
  /** Absent if only the connections limit the requests in flight. A rate limit then counts as an attempt of its call. */
  readonly slots?: SlotClient;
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
  /** Calls with a higher priority get their slots first, 0 to 3. Default 1. */
  readonly priority?: number;
  /** Told what the call waits for. `isQueued`: it waits for its turn at the endpoint, which is no stall. */
  readonly waitsFor?: (what: string, isQueued: boolean) => void;
  /** Default: a real timer. */
  readonly sleep?: (delayMs: number, signal: AbortSignal) => Promise<void>;
  /** For jitter. Default: `Math.random`. */
  readonly random?: Random;
}

/** What a client has learned about a model. */
export interface ModelTraits extends LimitTraits {
  /** Request fields that it refuses. */
  readonly omitted: Set<string>;
  /** It has accepted a `response_format` and not followed it. */
  ignoresFormat: boolean;
  /** By schema, the format in which it has last accepted that. */
  readonly outputFormats: Map<string, OutputFormat>;
  /** The most by which it has exceeded a limit. xAI's limit does not cover reasoning. */
  overrunTokens: number;
}

type Answered = LlmAnswer & ModelChoice;

/** An attempt that got no answer. */
interface Failed {
  readonly error: unknown;
  /** The fields that it sent. */
  readonly body: Fields;
}

/** The default limits of a request grow with `maxTokens`, so that every answer within it arrives. */
const MIN_TIMEOUT_MS = 120_000;
const TIMEOUT_MS_PER_TOKEN = 100;
/** Without a limit, a request gets the time and size of this many tokens, and a stream ends after this silence, ms. */
const UNLIMITED_TOKENS = 131_072;
const UNLIMITED_SILENCE_MS = 300_000;
const MIN_RESPONSE_BYTES = 4_194_304;
const RESPONSE_BYTES_PER_TOKEN = 2_048;
const RESPONSE_BYTES_PER_LOGPROB = 256;
/** Minimum polling interval while waiting for other calls to release their reservations, ms. */
const LOOK_MS = 20;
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
  const { transport, clock, budget, saveSpending, slots } = ports;
  const { attempts, backOff } = settings;
  const { mostPromptTokens, choices } = request;
  const { signal } = call;
  const origin = originOf(settings.endpoint.url);
  const target = { endpoint: origin, model: request.model };
  /** Fields that this call leaves out. Other calls do so only once that has helped. */
  const ownOmitted = new Set<string>();
  /** The response whose deltas the caller has. */
  let shown: ChatResponse | undefined;
  /** The caller has output that it cannot discard. */
  let isCommitted = false;
  /** Refusals for lack of capacity or quota. They do not count as attempts. */
  let refusals = 0;

  function run(): Promise<Answered> {
    if (request.maxTokens !== undefined) return retry(request.maxTokens);
    const hasBudget = Object.values(settings.limits).some(Boolean);
    return (hasBudget ? askUnderBudget : askUnlimited)({
      traits,
      mostPromptTokens,
      wantsOutput: call.output !== undefined,
      ask: retry,
      mostOf,
      canRepeat: () => !isCommitted && LIMIT_FIELDS.some((field) => !traits.omitted.has(field)),
    });
  }

  async function retry(maxTokens: number | undefined): Promise<Answered> {
    for (let attempt = 1; ;) {
      const outcome = await attemptOnce(maxTokens);
      if (!("error" in outcome)) return outcome;
      const { error, body } = outcome;
      const said = error instanceof EndpointError ? error : undefined;
      const kind = said?.kind(wallNowMs(clock)) ?? (isPermanent(error) ? "refused" : "transient");
      const why = reasonOf(error);
      const failure = (code: string, text: string): LlmError =>
        new LlmError(code, text, { cause: error, status: said?.status });
      if (isTooLong(error)) throw failure(TOO_LONG, why);
      if (kind === "rejected" && said && omitRefusedField(said, body)) continue;
      if (kind !== "transient" && kind !== "quota" && kind !== "busy")
        throw failure(CODES[kind], `${origin}: ${why}`);
      const askedMs = said?.waitMs(wallNowMs(clock));
      if (isCommitted)
        throw failure("MESH_REMOTE_BROKEN", `${origin} broke off its answer: ${why}`);
      if (kind !== "transient" && slots !== undefined) {
        refusals++;
        // A quota has paused all calls of the model, so this one waits for its next slot like any other.
        if (kind === "busy") {
          const waitMs = askedMs ?? backOffMs(backOff, refusals, chance());
          await wait(waitMs, `${origin}: too many calls: ${why}`, true);
        }
        continue;
      }
      if (!call.hasDeadline && attempt >= attempts) {
        const text = `${origin} has not answered in ${attempt} attempts: ${why}`;
        throw failure("MESH_REMOTE_UNAVAILABLE", text);
      }
      const waitMs = askedMs ?? backOffMs(backOff, attempt, chance());
      attempt++;
      await wait(waitMs, `${origin}: ${why}`, false);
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

  async function attemptOnce(maxTokens: number | undefined): Promise<Answered | Failed> {
    signal.throwIfAborted();
    call.waitsFor?.(`a slot at ${origin}`, true);
    let leave: (() => void) | undefined;
    let slot: Slot | undefined;
    let outcome: RequestOutcome = { type: "other" };
    try {
      // These come first, so that queued calls reserve no budget.
      leave = await transport.enter(signal);
      slot = await takeSlot();
      const result = await sendPaid(maxTokens, slot);
      if (!("error" in result)) outcome = { type: "answered" };
      else if (slots) outcome = slots.outcomeOf(target, result.error, backOff, chance());
      return result;
    } finally {
      slot?.release(outcome);
      leave?.();
      call.waitsFor?.("the model", false);
    }
  }

  /** Resolves when the request may be sent at once. */
  async function takeSlot(): Promise<Slot | undefined> {
    const rank = { priority: call.priority ?? 1, wasRefused: refusals > 0 };
    for (;;) {
      if (slots) call.waitsFor?.(slots.describeWait(target), true);
      const slot = await slots?.take(target, rank, signal);
      await transport.untilFree?.();
      if (!slot?.isRevoked()) return slot;
      slot.release({ type: "other" });
    }
  }

  /** Makes one request under a reservation of its maximum cost. */
  async function sendPaid(
    maxTokens: number | undefined,
    slot: Slot | undefined,
  ): Promise<Answered | Failed> {
    // Without a limit there is no budget either, and the amount only estimates a request that reports no usage.
    const most = mostOf(maxTokens ?? DEFAULT_MAX_TOKENS);
    const reserved = budget && (await reserve(budget, most));
    const bill = { cost: NOTHING };
    try {
      call.waitsFor?.("the model", false);
      if (saveSpending) await untilAborted(saveSpending(), [signal]);
      const onFirstToken = (timeMs: number): void =>
        slot?.onFirstToken(timeMs, reserved?.hasWaited === true);
      return await send(maxTokens, most, bill, onFirstToken);
    } finally {
      if (reserved !== undefined) budget?.settle(reserved.call, bill.cost);
      // Until the refund is saved, a crash only counts too much.
      if (reserved !== undefined) saveSpending?.().catch(() => {});
    }
  }

  /** Makes one request, and keeps `bill` at what it may have cost so far. */
  async function send(
    limit: number | undefined,
    most: Amount,
    bill: { cost: Amount },
    onFirstToken: (timeMs: number) => void,
  ): Promise<Answered | Failed> {
    const maxTokens = limit ?? UNLIMITED_TOKENS;
    const body = request.body(limit, fieldsToOmit());
    const response = new ChatResponse(choices, clock, (delta) => show(delta, response));
    const isOpenEnded = limit === undefined && settings.timeoutMs === undefined;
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
        silenceMs: isOpenEnded && body.stream === true ? UNLIMITED_SILENCE_MS : undefined,
        maxResponseBytes,
        onSend: () => {
          sentMs = clock.nowMs();
          bill.cost = most;
        },
        onChunk: (chunk) => {
          signal.throwIfAborted();
          const hadToken = response.firstMs !== undefined;
          response.add(chunk);
          if (!hadToken && response.firstMs !== undefined) onFirstToken(response.firstMs - sentMs);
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
    const { failure } = response;
    const why = failure ? `the answer ended with ${failure}` : "the stream ended prematurely";
    return { error: error ?? new Error(why), body };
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

  /** Returns the reservation. Waits while other calls' reservations are in the way. Throws BudgetError. */
  async function reserve(
    budget: BudgetTree,
    most: Amount,
  ): Promise<{ readonly call: number; readonly hasWaited: boolean }> {
    const untilMs = clock.nowMs() + (settings.timeoutMs ?? MIN_TIMEOUT_MS);
    for (let hasWaited = false; ; hasWaited = true) {
      const reserved = budget.reserve(call.agent ?? 0, most);
      if ("call" in reserved) return { call: reserved.call, hasWaited };
      const { refusal } = reserved;
      if (refusal.final || clock.nowMs() >= untilMs) throw new BudgetError(refusal, most);
      const why = `budget of ${refusal.node}: calls in flight have reserved the remainder`;
      await wait(LOOK_MS * (1 + 4 * chance()), why, true);
    }
  }

  async function wait(delayMs: number, why: string, isQueued: boolean): Promise<void> {
    const { sleep, waitsFor } = call;
    signal.throwIfAborted();
    waitsFor?.(why, isQueued);
    await untilAborted(sleep?.(delayMs, signal) ?? delay(delayMs, undefined, { signal }), [signal]);
  }

  function chance(): number {
    return call.random?.next() ?? Math.random();
  }

  return run();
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
  if (error instanceof EndpointError) return error.summary;
  const { message, code } = Object(error);
  // A JSON error quotes the response.
  return String(message || code).replaceAll(/\p{Cc}/gu, " ");
}
