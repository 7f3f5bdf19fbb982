// Adapter for language models behind an OpenAI-compatible chat endpoint. Each message is one streamed completion. All
// threads share the budgets: a call reserves its maximum cost and refunds the unused part afterwards. When the endpoint
// rate-limits one call, all threads on all nodes back off.
import { type Behavior, defineAgent } from "../../api/actor/behavior.ts";
import type { ActorContext } from "../../api/actor/context.ts";
import { InvalidOptionError, MeshError } from "../../api/actor/errors.ts";
import { conflict, type Result, ready } from "../../api/actor/result.ts";
import type {
  AdapterService,
  AdapterServiceHost,
  AgentHost,
  LlmAgentOptions,
  LlmAnswer,
} from "../../api/mesh/agent-api.ts";
import type { Mesh } from "../../api/mesh/mesh-api.ts";
import type { Topology } from "../../coordination/topology.ts";
import { type BackOff, backOffMs, retryAfterMs } from "../../platform/back-off.ts";
import { KindOptions } from "../../platform/kind-options.ts";
import { refusalOf } from "../shared/http-answer.ts";
import { HttpPool, type HttpStream, isTooLong, originOf } from "../shared/http-pool.ts";
import { BackoffBroadcast } from "./backoff-broadcast.ts";
import { shareBudget } from "./budget-shares.ts";
import { amountOf, type ChatDefaults, type ChatRequest, chatRequest } from "./chat-request.ts";
import {
  type ChatStream,
  isWhole,
  newChatStream,
  readChatStream,
  readWholeChat,
} from "./chat-stream.ts";
import { type Amount, BudgetTree, budgetBytes, type Limits, type Refusal } from "./llm-budget.ts";
import { PAUSE_BYTES, SharedBackoff } from "./shared-backoff.ts";

const MEMBERS: readonly (keyof LlmAgentOptions)[] = [
  "url",
  "model",
  "apiKey",
  "headers",
  "system",
  "temperature",
  "maxTokens",
  "maxTokensField",
  "price",
  "budget",
  "promptCost",
  "timeoutMs",
  "attempts",
  "backoffMs",
  "maxBackoffMs",
  "maxResponseBytes",
  "connections",
  "capabilities",
];

const HOUR_MS = 3_600_000;
/** Billionths of a dollar per dollar, and per token at a price of one dollar per million tokens. */
const NANO_USD = 1e9;
const NANO_USD_PER_TOKEN = 1000;
/** Minimum polling interval while waiting for other calls to release their reservations, ms. */
const LOOK_MS = 20;
/** After a pause, calls are spread over a tenth of its length, but at most this long, ms. */
const MAX_SPREAD_MS = 1000;
/** Maximum bytes read from an error response. */
const MAX_WHY_BYTES = 2000;
const NOTHING: Amount = { nanoUsd: 0, tokens: 0 };
/** Statuses for a request that was understood but cannot be answered. */
const CONFLICTS: ReadonlySet<number> = new Set([400, 413, 422]);
const PASSING: ReadonlySet<number> = new Set([408, 425, 429, 500, 502, 503, 504]);
/** Retryable statuses that may still be billed. A gateway's 504 often follows a finished completion. */
const BILLED: ReadonlySet<number> = new Set([408, 500, 502, 504]);
/** Statuses that signal overload or rate limiting for all callers. */
const CROWDED: ReadonlySet<number> = new Set([429, 503]);
/** Errors that occur before anything billable is sent. */
const UNSENT: ReadonlySet<string> = new Set([
  "ECONNREFUSED",
  "ENOTFOUND",
  "EAI_AGAIN",
  "UND_ERR_CONNECT_TIMEOUT",
]);

interface LlmSettings {
  readonly url: string;
  readonly headers: Readonly<Record<string, string>>;
  readonly chat: ChatDefaults;
  readonly timeoutMs: number;
  readonly attempts: number;
  readonly backOff: BackOff;
}

/** The outcome and cost of a call. */
type Called =
  | { readonly kind: "result"; readonly result: Result; readonly cost: Amount }
  | { readonly kind: "refused"; readonly why: string; readonly cost: Amount }
  /** Rate-limited; the endpoint did not start this call. */
  | { readonly kind: "crowded"; readonly why: string; readonly cost: Amount }
  | {
      readonly kind: "again";
      readonly why: string;
      readonly waitMs: number | undefined;
      readonly cost: Amount;
    };

/** One thread's client for the endpoint. */
class ChatEndpoint {
  readonly #settings: LlmSettings;
  readonly #pool: HttpPool;
  readonly #budget: BudgetTree;
  readonly #pause: SharedBackoff;
  readonly #onPause: () => void;
  /** False once the endpoint has rejected the request for usage figures. */
  #asksForUsage = true;

  constructor(
    settings: LlmSettings,
    pool: HttpPool,
    budget: BudgetTree,
    pause: SharedBackoff,
    onPause: () => void,
  ) {
    this.#onPause = onPause;
    this.#settings = settings;
    this.#pool = pool;
    this.#budget = budget;
    this.#pause = pause;
  }

  /** Completes a message. Returns CONFLICT if the budget is exhausted or the endpoint rejects the request. */
  async complete(message: unknown, ctx: ActorContext): Promise<Result> {
    const { chat, attempts, backOff, url } = this.#settings;
    const request = chatRequest(message, chat);
    const most = amountOf(chat, request.mostPromptTokens, request.maxTokens);
    const isBound = Number.isFinite(ctx.envelope.deadlineMs);
    let crowd = "too many calls";
    for (let attempt = 1; ; ) {
      // Wait for a connection first, so that queued calls reserve no budget.
      const leave = await this.#pool.enter(url, ctx.signal);
      let called: Called | Refusal;
      try {
        called = await this.#attempt(request, most, crowd, ctx);
      } finally {
        leave();
      }
      if (!("kind" in called)) return overBudget(called, most);
      if (called.kind === "result") return called.result;
      if (called.kind === "crowded") {
        crowd = `too many calls: ${called.why}`;
        continue;
      }
      if (called.kind === "refused")
        throw new MeshError("MESH_REMOTE_REFUSED", `${originOf(url)}: ${called.why}`);
      if (!isBound && attempt >= attempts) {
        const text = `${originOf(url)} has not answered in ${attempt} attempts: ${called.why}`;
        throw new MeshError("MESH_REMOTE_UNAVAILABLE", text);
      }
      ctx.waitsFor(`${originOf(url)}: ${called.why}`);
      await ctx.timers.sleep(called.waitMs ?? backOffMs(backOff, attempt++, ctx.random.next()));
    }
  }

  /** Makes one call once the pause and budget allow it, or returns the budget's refusal. */
  async #attempt(
    request: ChatRequest,
    most: Amount,
    crowd: string,
    ctx: ActorContext,
  ): Promise<Called | Refusal> {
    await this.#waitOut(crowd, ctx);
    const reserved = await this.#reserve(most, ctx);
    if (typeof reserved !== "number") return reserved;
    let cost = most;
    try {
      const called = await this.#call(request, most, ctx);
      cost = called.cost;
      return called;
    } finally {
      // Settle even if the turn was aborted: release the reservation and count what may have been billed.
      this.#budget.settle(reserved, cost);
    }
  }

  /** Waits out the shared pause, plus jitter so that calls do not all resume at once. */
  async #waitOut(why: string, ctx: ActorContext): Promise<void> {
    for (;;) {
      const waitMs = this.#pause.waitMs(ctx.clock.nowMs());
      if (waitMs === 0) return;
      ctx.waitsFor(`${originOf(this.#settings.url)}: ${why}`);
      await ctx.timers.sleep(waitMs + ctx.random.next() * Math.min(MAX_SPREAD_MS, waitMs / 10));
    }
  }

  /**
   * Reserves budget and returns the call's slot, or a refusal. Waits while other calls' reservations are in the way.
   */
  async #reserve(most: Amount, ctx: ActorContext): Promise<number | Refusal> {
    const untilMs = ctx.clock.nowMs() + this.#settings.timeoutMs;
    for (;;) {
      const reserved = this.#budget.reserve(ctx.self, most);
      if ("call" in reserved) return reserved.call;
      const { refusal } = reserved;
      if (refusal.final || ctx.clock.nowMs() >= untilMs) return refusal;
      ctx.waitsFor(`budget of ${refusal.node}: calls in flight have reserved the remainder`);
      await ctx.timers.sleep(LOOK_MS * (1 + 4 * ctx.random.next()));
    }
  }

  async #call(request: ChatRequest, most: Amount, ctx: ActorContext): Promise<Called> {
    const { url, headers, timeoutMs } = this.#settings;
    const sentMs = ctx.clock.nowMs();
    const seen = newChatStream();
    const body = request.body(this.#asksForUsage);
    try {
      const called = await this.#pool.stream(
        { method: "POST", url, headers, body, timeoutMs, signal: ctx.signal },
        async (answer) => {
          if (answer.status !== 200) return this.#turnedAway(answer, most, ctx);
          const read = /^application\/json/i.test(answer.contentType)
            ? readWholeChat
            : readChatStream;
          await read(answer.chunks, seen, () => ctx.clock.nowMs());
          this.#pause.clear();
          return this.#answered(request, seen, most, sentMs, ctx);
        },
      );
      return called ?? (await this.#call(request, most, ctx));
    } catch (error) {
      // The turn may have ended just after the call failed.
      ctx.signal.throwIfAborted();
      // The answer is complete and already billed, so use it.
      if (isWhole(seen)) return this.#answered(request, seen, most, sentMs, ctx);
      if (isTooLong(error)) throw error;
      const { message, code = "" } = error as NodeJS.ErrnoException;
      const cost = UNSENT.has(code) ? NOTHING : this.#costOf(seen, most);
      return { kind: "again", why: message || code, waitMs: undefined, cost };
    }
  }

  #answered(
    request: ChatRequest,
    seen: ChatStream,
    most: Amount,
    sentMs: number,
    ctx: ActorContext,
  ): Called {
    const totalMs = ctx.clock.nowMs() - sentMs;
    const cost = this.#costOf(seen, most);
    // The endpoint reports no timestamps, so network time cannot be separated from processing time.
    ctx.measured(0, totalMs);
    const answer: LlmAnswer = {
      text: seen.text,
      finish: seen.finish,
      promptTokens: seen.usage?.promptTokens ?? request.mostPromptTokens,
      completionTokens: seen.usage?.completionTokens ?? seen.pieces,
      usd: cost.nanoUsd / NANO_USD,
      firstTokenMs: seen.firstMs === 0 ? totalMs : seen.firstMs - sentMs,
      totalMs,
    };
    return { kind: "result", result: ready(answer), cost };
  }

  /** The cost of the reported usage, or the full reservation if none was reported. */
  #costOf({ usage }: ChatStream, most: Amount): Amount {
    if (usage === undefined) return most;
    return amountOf(this.#settings.chat, usage.promptTokens, usage.completionTokens);
  }

  /** Handles an error status. Returns undefined if the request should be repeated without `stream_options`. */
  async #turnedAway(
    { status, retryAfter, chunks }: HttpStream,
    most: Amount,
    ctx: ActorContext,
  ): Promise<Called | undefined> {
    const said = await beginningOf(chunks);
    const why = `${status} ${said}`.trim();
    if (CONFLICTS.has(status)) {
      if (this.#asksForUsage && /stream_options/.test(said)) {
        this.#asksForUsage = false;
        return undefined;
      }
      const result = conflict({ type: "DATA_CONTRADICTION", received: why });
      return { kind: "result", result, cost: NOTHING };
    }
    if (!PASSING.has(status))
      return { kind: "refused", why: refusalOf(status, said), cost: NOTHING };
    const nowMs = ctx.clock.nowMs();
    const askedMs = retryAfterMs(retryAfter, nowMs);
    if (!CROWDED.has(status) || (status !== 429 && askedMs === undefined))
      return { kind: "again", why, waitMs: askedMs, cost: BILLED.has(status) ? most : NOTHING };
    // Pause all threads on all nodes. This call's next attempt waits like any other.
    const strikes = this.#pause.strike(nowMs);
    const pauseMs = askedMs ?? backOffMs(this.#settings.backOff, strikes, ctx.random.next());
    const isNew = this.#pause.waitMs(nowMs) === 0;
    this.#pause.begin(nowMs + pauseMs);
    if (isNew) this.#onPause();
    if (isNew && strikes === this.#settings.attempts)
      ctx.log.warn(
        { why, pauses: strikes },
        "agent.llm: the endpoint is unreachable; its agents are waiting",
      );
    return { kind: "crowded", why, cost: NOTHING };
  }
}

/** Bytes of shared memory for the pause and the budgets of all threads. */
export function sharedBytes(_options: unknown, topology: Topology, threads: number): number {
  return PAUSE_BYTES + budgetBytes(topology, threads);
}

/** Creates the LLM behavior. Throws InvalidOptionError for a bad option. */
export function createAgent(options: LlmAgentOptions, host: AgentHost): Behavior {
  const read = new KindOptions("agent.llm", options, MEMBERS);
  const settings = readSettings(read);
  const pool = new HttpPool({
    connections: read.number("connections", 64, 1, 10_000),
    maxResponseBytes: read.number("maxResponseBytes", 4_194_304, 1, 67_108_864),
  });
  const { topology, thread, shared } = host;
  const budget = new BudgetTree(shared, PAUSE_BYTES, topology, readLimits(read), thread);
  const pause = new SharedBackoff(shared, 0);
  // Main notifies the other nodes. The call fails only when the mesh is shutting down.
  const onPause = (): void => void host.call("paused").catch(() => {});
  const endpoint = new ChatEndpoint(settings, pool, budget, pause, onPause);
  return defineAgent<null, unknown, unknown>({
    capabilities: read.names("capabilities", ["llm"]),
    init: () => null,
    receive: (_state, message, ctx) => endpoint.complete(message, ctx),
    weigh: (message) => chatRequest(message, settings.chat).weight,
    takesByWeight: true,
  }) as Behavior;
}

/** The main-thread side: funds this node's budgets and shares the pause with the other nodes. */
export function attend(
  { topology, nodes }: Mesh,
  options: LlmAgentOptions,
  { shared, module, log, clock }: AdapterServiceHost,
): AdapterService {
  const limits = readLimits(new KindOptions("agent.llm", options, MEMBERS));
  const budget = new BudgetTree(shared, PAUSE_BYTES, topology, limits, 0);
  const name = String(module);
  const shares = shareBudget(budget, nodes, name, log);
  const pause = new SharedBackoff(shared, 0);
  const broadcast = nodes && new BackoffBroadcast({ pause, nodes, name, clock });
  return {
    call: async () => broadcast?.tell(),
    close: () => {
      broadcast?.close();
      return shares.close?.();
    },
  };
}

function readSettings(read: KindOptions): LlmSettings {
  const url = read.url("url");
  const model = read.text("model");
  if (url === undefined)
    throw new InvalidOptionError("agent.llm.url", url, "the base URL of an API");
  if (model === undefined) throw new InvalidOptionError("agent.llm.model", model, "a model");
  const price = read.within("price", ["input", "output"]);
  const dollars = (name: string): number =>
    (price?.number(name, 0, 0, 1e6, true) ?? 0) * NANO_USD_PER_TOKEN;
  const key = read.secret("apiKey");
  const field = read.text("maxTokensField") ?? "max_tokens";
  if (field !== "max_tokens" && field !== "max_completion_tokens")
    throw new InvalidOptionError(
      "agent.llm.maxTokensField",
      field,
      "max_tokens or max_completion_tokens",
    );
  return {
    url: `${url.replace(/\/+$/, "")}/chat/completions`,
    headers: {
      "content-type": "application/json",
      accept: "text/event-stream",
      ...(key !== undefined && { authorization: `Bearer ${key}` }),
      ...read.headers("headers"),
    },
    chat: {
      model,
      system: read.text("system"),
      temperature:
        read.raw("temperature") === undefined
          ? undefined
          : read.number("temperature", 1, 0, 10, true),
      maxTokens: read.number("maxTokens", 512, 1, 1_000_000),
      maxTokensField: field,
      inputNanoUsd: dollars("input"),
      outputNanoUsd: dollars("output"),
      promptCost: read.number("promptCost", 0.05, 0, 1, true),
    },
    timeoutMs: read.number("timeoutMs", 120_000, 1, HOUR_MS),
    attempts: read.number("attempts", 10, 1, 1000),
    backOff: {
      firstMs: read.number("backoffMs", 500, 1, HOUR_MS),
      mostMs: read.number("maxBackoffMs", 30_000, 1, HOUR_MS),
    },
  };
}

function readLimits(read: KindOptions): Limits {
  const budget = read.within("budget", ["mesh", "sector", "cluster"]);
  const limitOf = (tier: string): Limits["mesh"] => {
    const limit = budget?.within(tier, ["usd", "tokens"]);
    if (limit === undefined) return undefined;
    const has = (name: string): boolean => limit.raw(name) !== undefined;
    return {
      nanoUsd: has("usd") ? limit.number("usd", 0, 0, 1e9, true) * NANO_USD : undefined,
      tokens: has("tokens") ? limit.number("tokens", 0, 0, 1e15) : undefined,
    };
  };
  return { mesh: limitOf("mesh"), sector: limitOf("sector"), cluster: limitOf("cluster") };
}

/** The CONFLICT for an exhausted budget. It is logged and resolved like any other conflict. */
function overBudget({ node, left }: Refusal, most: Amount): Result {
  const format = ({ nanoUsd, tokens }: Amount): string =>
    [
      ...(Number.isFinite(nanoUsd) ? [`${nanoUsd / NANO_USD} USD`] : []),
      ...(Number.isFinite(tokens) ? [`${tokens} tokens`] : []),
    ].join(" and ");
  return conflict({
    type: "DATA_CONTRADICTION",
    expected: `within the budget of ${node}: ${format(left)} left`,
    received: `a call of up to ${format(most)}`,
  });
}

async function beginningOf(chunks: AsyncIterable<Uint8Array>): Promise<string> {
  const pieces: Uint8Array[] = [];
  let bytes = 0;
  for await (const chunk of chunks) {
    pieces.push(chunk);
    bytes += chunk.length;
    if (bytes >= MAX_WHY_BYTES) break;
  }
  return Buffer.concat(pieces).toString("utf8", 0, MAX_WHY_BYTES);
}
