// Adapter for HTTP agents. Each message is a signed, timed JSON POST, retried with the same idempotency key until it is
// answered. The remote system waits for T and acts on its own; it receives T in terms of its own clock.
import { type Behavior, defineAgent, type Probe } from "../../api/actor/behavior.ts";
import type { ActorContext } from "../../api/actor/context.ts";
import { MeshError } from "../../api/actor/errors.ts";
import type { Result } from "../../api/actor/result.ts";
import type { AgentHost, HttpAgentOptions } from "../../api/mesh/agent-api.ts";
import { type BackOff, backOffMs, retryAfterMs } from "../../platform/back-off.ts";
import { KindOptions } from "../../platform/kind-options.ts";
import { understand } from "../shared/http-answer.ts";
import { HttpPool, type HttpReply, originOf } from "../shared/http-pool.ts";
import { isRetryableError } from "../shared/http-retry.ts";
import { messageBody } from "../shared/message-body.ts";
import { messageKey } from "../shared/message-key.ts";
import { OneWayTimes } from "../shared/one-way.ts";
import { createSigner, type Signer } from "../shared/request-signature.ts";
import { addressed, isTemplate } from "../shared/url-template.ts";

const MEMBERS: readonly (keyof HttpAgentOptions)[] = [
  "url",
  "secret",
  "headers",
  "timeoutMs",
  "attempts",
  "backoffMs",
  "maxBackoffMs",
  "maxResponseBytes",
  "connections",
  "probeUrl",
  "capabilities",
];

/** Maximum attempts, including polls after 202 or 429, for a message without a deadline. */
const MAX_POLLS = 1000;
const TOO_MANY = 429;
/** How long the agents of a thread share one probe result, ms. */
const PROBE_MS = 1000;
const HOUR_MS = 3_600_000;

/** The outcome of one attempt. `waitMs` is the delay that the server requested. */
type Heard =
  | { readonly kind: "result"; readonly result: Result }
  | { readonly kind: "refused"; readonly why: string }
  | {
      readonly kind: "again" | "transit";
      readonly why: string;
      readonly waitMs: number | undefined;
    };

interface HttpSettings {
  readonly url: string;
  readonly sign: Signer | undefined;
  readonly headers: Readonly<Record<string, string>>;
  readonly timeoutMs: number;
  readonly attempts: number;
  readonly backOff: BackOff;
  readonly probeUrl: string | undefined;
}

/** The endpoint shared by a thread's agents. Keeps no per-message state, so any thread can take a message over. */
class HttpEndpoint {
  readonly #settings: HttpSettings;
  readonly #pool: HttpPool;
  readonly #times = new OneWayTimes();
  /** The URL is a template, so each agent has its own endpoint. */
  readonly #isOwn: boolean;
  #probed: { readonly atMs: number; readonly probe: Promise<Probe> } | undefined;

  constructor(settings: HttpSettings, pool: HttpPool) {
    this.#settings = settings;
    this.#pool = pool;
    this.#isOwn = isTemplate(settings.url);
  }

  /** Retries the current message until it is answered. Rejects at the deadline, which the caller sees as TRANSIT. */
  async exchange(message: unknown, ctx: ActorContext): Promise<Result> {
    const { attempts, backOff } = this.#settings;
    const url = addressed(this.#settings.url, ctx.address);
    const key = messageKey(ctx);
    const body = messageBody(key, message, ctx);
    const isBound = Number.isFinite(ctx.envelope.deadlineMs);
    let isRepeated = ctx.envelope.redelivered;
    for (let attempt = 1, failed = 0; ; attempt++) {
      const heard = await this.#attempt(url, key, body, isRepeated, ctx);
      isRepeated = true;
      if (heard.kind === "result") return heard.result;
      if (heard.kind === "refused")
        throw new MeshError("MESH_REMOTE_REFUSED", `${originOf(url)}: ${heard.why}`);
      if (heard.kind === "again") failed++;
      if (!isBound && (failed >= attempts || attempt >= MAX_POLLS)) {
        const text = `${originOf(url)} failed after ${attempt} attempts: ${heard.why}`;
        throw new MeshError("MESH_REMOTE_UNAVAILABLE", text);
      }
      ctx.waitsFor(`${originOf(url)}: ${heard.why}`);
      // A sleep past the deadline ends the turn at the deadline, as TRANSIT.
      await ctx.timers.sleep(heard.waitMs ?? backOffMs(backOff, attempt, ctx.random.next()));
    }
  }

  /** Makes one attempt, and records its timing if it yields a result. Rejects if the turn has ended. */
  async #attempt(
    url: string,
    key: string,
    body: string,
    isRepeated: boolean,
    ctx: ActorContext,
  ): Promise<Heard> {
    const sentMs = ctx.clock.nowMs();
    let reply: HttpReply;
    try {
      reply = await this.#post(url, key, body, sentMs, ctx);
    } catch (error) {
      // Do not retry if the turn has ended (possibly just after this attempt failed) or the error is permanent.
      ctx.signal.throwIfAborted();
      if (!isRetryableError(error)) throw error;
      const { message, code } = error as NodeJS.ErrnoException;
      return { kind: "again", why: message || String(code), waitMs: undefined };
    }
    const understood = understand(reply, isRepeated);
    if (understood.kind === "result") {
      const { result, stamps } = understood;
      const system = this.#isOwn ? ctx.self : 0;
      const times = this.#times.measure(system, sentMs, ctx.clock.nowMs(), stamps);
      ctx.measured(times.rttMs, times.processingMs);
      return { kind: "result", result };
    }
    if (understood.kind === "refused") return understood;
    const waitMs = retryAfterMs(reply.retryAfter, ctx.clock.nowMs());
    // Under load most requests get 429, repeatedly. They are waiting, so this does not count as a failure.
    const kind = reply.status === TOO_MANY ? "transit" : understood.kind;
    return { kind, why: `status ${reply.status}`, waitMs };
  }

  #post(
    url: string,
    key: string,
    body: string,
    nowMs: number,
    ctx: ActorContext,
  ): Promise<HttpReply> {
    const { sign, headers, timeoutMs } = this.#settings;
    const timestampS = Math.floor(nowMs / 1000);
    return this.#pool.send({
      method: "POST",
      url,
      timeoutMs,
      body,
      signal: ctx.signal,
      headers: {
        "content-type": "application/json",
        ...headers,
        "idempotency-key": key,
        "webhook-id": key,
        "webhook-timestamp": String(timestampS),
        ...(sign !== undefined && { "webhook-signature": sign(key, timestampS, body) }),
      },
    });
  }

  /** Measures the latency to the endpoint. Agents on this thread with the same endpoint share one probe. */
  probe(url: string, ctx: ActorContext): Promise<Probe> {
    if (this.#isOwn || isTemplate(url)) return this.#probe(url, ctx);
    const nowMs = ctx.clock.nowMs();
    if (this.#probed === undefined || nowMs - this.#probed.atMs > PROBE_MS)
      this.#probed = { atMs: nowMs, probe: this.#probe(url, ctx) };
    return this.#probed.probe;
  }

  async #probe(url: string, ctx: ActorContext): Promise<Probe> {
    const { headers, timeoutMs } = this.#settings;
    const sentMs = ctx.clock.nowMs();
    const asked = { url: addressed(url, ctx.address), headers, timeoutMs };
    const reply = await this.#pool.send({ method: "GET", ...asked });
    const understood = understand(reply);
    if (understood.kind !== "result")
      throw new MeshError("MESH_REMOTE_UNAVAILABLE", `probe: status ${reply.status}`);
    const { stamps } = understood;
    const system = this.#isOwn ? ctx.self : 0;
    const times = this.#times.measure(system, sentMs, ctx.clock.nowMs(), stamps);
    return stamps === undefined
      ? { rttMs: times.processingMs }
      : { ...times, clockMs: stamps.receivedMs };
  }
}

/** Creates the HTTP behavior. Throws InvalidOptionError for a bad option. */
export function createAgent(options: HttpAgentOptions, _host: AgentHost): Behavior {
  const read = new KindOptions("agent.http", options, MEMBERS);
  const url = read.required("url");
  const secret = read.secret("secret");
  const settings: HttpSettings = {
    url,
    sign: secret === undefined ? undefined : createSigner("agent.http.secret", secret),
    headers: read.headers("headers"),
    timeoutMs: read.number("timeoutMs", 10_000, 1, HOUR_MS),
    attempts: read.number("attempts", 10, 1, 1000),
    backOff: {
      firstMs: read.number("backoffMs", 100, 1, HOUR_MS),
      mostMs: read.number("maxBackoffMs", 5_000, 1, HOUR_MS),
    },
    probeUrl: read.url("probeUrl"),
  };
  for (const name of ["url", "probeUrl"]) read.oneLogin(name, "authorization" in settings.headers);
  const pool = new HttpPool({
    connections: read.number("connections", 64, 1, 10_000),
    maxResponseBytes: read.number("maxResponseBytes", 65_536, 1, 67_108_864),
  });
  const endpoint = new HttpEndpoint(settings, pool);
  const { probeUrl } = settings;
  return defineAgent<null, unknown, unknown>({
    capabilities: read.names("capabilities", ["http"]),
    init: () => null,
    receive: (_state, message, ctx) => endpoint.exchange(message, ctx),
    ...(probeUrl !== undefined && { probe: (_state, ctx) => endpoint.probe(probeUrl, ctx) }),
  }) as Behavior;
}
