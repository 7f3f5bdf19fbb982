// Adapter for HTTP agents. Each message is a signed, timed JSON POST, retried with the same idempotency key until it is
// answered. The remote system waits for T and acts on its own; it receives T in terms of its own clock.
import { type Behavior, defineAgent } from "../../../api/actor/behavior.ts";
import type { ActorContext } from "../../../api/actor/context.ts";
import { MeshError } from "../../../api/actor/errors.ts";
import type { Result } from "../../../api/actor/result.ts";
import type { AgentHost, HttpAgentOptions } from "../../../api/mesh/agent-api.ts";
import { backOffMs, retryAfterMs } from "../../../platform/back-off.ts";
import { classifyResponse } from "../../../platform/http/http-answer.ts";
import { HttpPool, type HttpReply, originOf } from "../../../platform/http/http-pool.ts";
import { isRetryableError } from "../../../platform/http/http-retry.ts";
import { KindOptions, type Retries } from "../../../platform/kind-options.ts";
import { ActReports, type Answered } from "../shared/act-reports.ts";
import { messageBody } from "../shared/message-body.ts";
import { messageKey } from "../shared/message-key.ts";
import { RemoteAgents, type Systems } from "../shared/remote-agents.ts";
import { createSigner, type Signer, webhookHeaders } from "../shared/request-signature.ts";
import { addressed, isTemplate } from "../shared/url-template.ts";
import { HttpProbes } from "./http-probes.ts";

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

/** The outcome of one attempt. `waitMs` is the delay that the server requested. */
type Heard =
  | ({ readonly kind: "result" } & Answered)
  | { readonly kind: "refused"; readonly why: string }
  | {
      readonly kind: "retry" | "transit";
      readonly why: string;
      readonly waitMs: number | undefined;
    };

interface HttpSettings extends Retries {
  readonly url: string;
  readonly sign: Signer | undefined;
  readonly headers: Readonly<Record<string, string>>;
  readonly probeUrl: string | undefined;
}

/** The endpoint shared by a thread's agents. Any thread can take a message over. */
class HttpEndpoint {
  readonly #settings: HttpSettings;
  readonly #pool: HttpPool;
  readonly #agents: RemoteAgents;
  readonly #acts: ActReports;

  constructor(settings: HttpSettings, pool: HttpPool, agents: RemoteAgents) {
    this.#settings = settings;
    this.#pool = pool;
    this.#agents = agents;
    this.#acts = new ActReports(agents);
  }

  async receive(message: unknown, ctx: ActorContext): Promise<Result> {
    const key = messageKey(ctx);
    const body = messageBody(key, message, ctx, this.#agents.arrivalMs(ctx));
    const answer = await this.#send(key, body, ctx);
    this.#agents.answered(ctx, answer);
    this.#acts.answered(ctx, key, answer);
    return answer.result;
  }

  act(ctx: ActorContext): Promise<Result> {
    return this.#acts.collect(ctx, messageKey(ctx), (key, body) => this.#send(key, body, ctx));
  }

  /** Retries until the request is answered. Rejects at the deadline, which the caller sees as TRANSIT. */
  async #send(key: string, body: string, ctx: ActorContext): Promise<Answered> {
    const { attempts, backOff } = this.#settings;
    const url = addressed(this.#settings.url, ctx.address);
    const isBound = Number.isFinite(ctx.envelope.deadlineMs);
    let isRepeated = ctx.envelope.redelivered;
    for (let attempt = 1, failed = 0; ; attempt++) {
      const heard = await this.#attempt(url, key, body, isRepeated, ctx);
      isRepeated = true;
      if (heard.kind === "result") return heard;
      if (heard.kind === "refused")
        throw new MeshError("MESH_REMOTE_REFUSED", `${originOf(url)}: ${heard.why}`);
      if (heard.kind === "retry") failed++;
      if (!isBound && (failed >= attempts || attempt >= MAX_POLLS)) {
        const text = `${originOf(url)} failed after ${attempt} attempts: ${heard.why}`;
        throw new MeshError("MESH_REMOTE_UNAVAILABLE", text);
      }
      ctx.waitsFor(`${originOf(url)}: ${heard.why}`);
      // A sleep past the deadline ends the turn at the deadline, as TRANSIT.
      await ctx.timers.sleep(heard.waitMs ?? backOffMs(backOff, attempt, ctx.random.next()));
    }
  }

  /** Makes one attempt. Rejects if the turn has ended. */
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
      this.#agents.missed(ctx);
      const { message, code } = error as NodeJS.ErrnoException;
      return { kind: "retry", why: message || String(code), waitMs: undefined };
    }
    const heardMs = ctx.clock.nowMs();
    this.#agents.reached(ctx);
    const outcome = classifyResponse(reply, isRepeated);
    if (outcome.kind === "result") return { ...outcome, sentMs, heardMs, isRepeated };
    if (outcome.kind === "refused") return outcome;
    const waitMs = retryAfterMs(reply.retryAfter, ctx.clock.nowMs());
    // Under load most requests get 429, repeatedly. They are waiting, so this does not count as a failure.
    const kind = reply.status === TOO_MANY ? "transit" : outcome.kind;
    return { kind, why: `status ${reply.status}`, waitMs };
  }

  #post(
    url: string,
    key: string,
    body: string,
    nowMs: number,
    ctx: ActorContext,
  ): Promise<HttpReply> {
    const { timeoutMs } = this.#settings;
    return this.#pool.send({
      method: "POST",
      url,
      timeoutMs,
      body,
      signal: ctx.signal,
      headers: webhookHeaders(this.#settings, key, nowMs, body),
    });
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
    ...read.retries(10_000),
    probeUrl: read.url("probeUrl"),
  };
  for (const name of ["url", "probeUrl"]) read.oneLogin(name, "authorization" in settings.headers);
  const pool = new HttpPool({
    connections: read.number("connections", 64, 1, 10_000),
    maxResponseBytes: read.number("maxResponseBytes", 65_536, 1, 67_108_864),
  });
  const { probeUrl, headers, timeoutMs } = settings;
  const agents = new RemoteAgents(systemsOf(settings));
  const endpoint = new HttpEndpoint(settings, pool, agents);
  const get = (at: string) => pool.send({ method: "GET", url: at, headers, timeoutMs });
  const probes = probeUrl === undefined ? undefined : new HttpProbes(probeUrl, agents, get);
  return defineAgent<null, unknown, unknown>({
    capabilities: read.names("capabilities", ["http"]),
    init(ctx) {
      agents.add(ctx, "present");
      return null;
    },
    receive: (_state, message, ctx) => endpoint.receive(message, ctx),
    act: (_state, _message, ctx) => endpoint.act(ctx),
    ...(probes && { probe: (_state, ctx) => probes.probe(ctx) }),
  }) as Behavior;
}

/** Paths of one server may or may not lead to different devices. */
function systemsOf({ url, probeUrl = "" }: HttpSettings): Systems {
  if (isTemplate(url.split("/")[2] ?? "")) return "each";
  return isTemplate(url) || isTemplate(probeUrl) ? "unknown" : "one";
}
