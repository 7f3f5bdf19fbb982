// Adapter for HTTP agents. Each message is a signed, timed JSON POST, retried with the same idempotency key until it is
// answered. The remote system waits for T and acts on its own; it receives T in terms of its own clock.

import { type Behavior, defineAgent } from "../../../../base/api/actor/behavior.ts";
import type { ActorContext } from "../../../../base/api/actor/context.ts";
import type { AgentHost, HttpAgentOptions } from "../../../../base/api/mesh/agent-api.ts";
import { retryAfterMs } from "../../../../base/platform/back-off.ts";
import { toDateMs } from "../../../../base/platform/dates.ts";
import { classifyResponse } from "../../../../base/platform/http/http-answer.ts";
import { HttpPool, type HttpReply, originOf } from "../../../../base/platform/http/http-pool.ts";
import {
  isBusyStatus,
  isRetryableError,
  wasNeverSent,
} from "../../../../base/platform/http/http-retry.ts";
import { KindOptions, REQUEST_OPTIONS } from "../../../../base/platform/kind-options.ts";
import { AgentConnections } from "../shared/agent-connections.ts";
import {
  ConnectionQueue,
  DEFAULT_CONNECTIONS,
  DEFAULT_HUNG_CONNECTIONS,
} from "../shared/connection-queue.ts";
import { httpProbe, probeGet, probeTimeoutMs } from "../shared/http-probes.ts";
import { probeQueue } from "../shared/probe-queue.ts";
import { RemoteAgents, type Systems } from "../shared/remote-agents.ts";
import type { Heard, RemoteRequest, RemoteTransport } from "../shared/remote-turns.ts";
import { remoteTurns } from "../shared/remote-turns.ts";
import { readWebhookTarget, webhookHeaders } from "../shared/request-signature.ts";
import { addressed, isTemplate } from "../shared/url-template.ts";

const MEMBERS: readonly (keyof HttpAgentOptions)[] = [
  "url",
  "secret",
  "headers",
  ...REQUEST_OPTIONS,
  "connections",
  "probeUrl",
  "capabilities",
];

/** Maximum attempts, including polls after 202 or 429, for a message without a deadline. */
const MAX_POLLS = 1000;
const TOO_MANY = 429;
/** Bad Gateway and Gateway Timeout, with which a proxy says that it could not reach the service. */
const GATEWAY_FAILURES: ReadonlySet<number> = new Set([502, 504]);

/** Creates the HTTP behavior. Throws InvalidOptionError for a bad option. */
export function createAgent(options: HttpAgentOptions, host: AgentHost): Behavior {
  const read = new KindOptions("agent.http", options, MEMBERS);
  const target = readWebhookTarget("agent.http", read);
  const { timeoutMs, attempts, backOff } = read.retries(10_000);
  const probeUrl = read.url("probeUrl");
  read.oneLogin("probeUrl", "authorization" in target.headers);
  const connections = read.number("connections", DEFAULT_CONNECTIONS, 1, 10_000);
  const hung = read.raw("connections") === undefined ? DEFAULT_HUNG_CONNECTIONS : connections;
  const limits = { answering: connections, hung, timeoutMs };
  const maxResponseBytes = read.number("maxResponseBytes", 65_536, 1, 67_108_864);
  const pool = new HttpPool({ maxResponseBytes });
  const queue = new ConnectionQueue(limits, host.clock);
  const turns = new AgentConnections(queue);
  const agents = new RemoteAgents(systemsOf(target.url, probeUrl));

  /** Makes one POST. Rejects if the turn has ended. */
  async function post({ key, body, isRepeated }: RemoteRequest, ctx: ActorContext): Promise<Heard> {
    const url = addressed(target.url, ctx.address);
    const leave = await turns.enter(ctx, url);
    const sentMs = ctx.clock.nowMs();
    let reply: HttpReply | undefined;
    try {
      const headers = webhookHeaders(target, key, toDateMs(ctx.clock, sentMs), body);
      reply = await pool.send({
        method: "POST",
        url,
        timeoutMs,
        body,
        signal: ctx.signal,
        headers,
      });
    } catch (error) {
      // Do not retry if the turn has ended (possibly just after this attempt failed) or the error is permanent.
      ctx.signal.throwIfAborted();
      if (!isRetryableError(error)) throw error;
      agents.missed(ctx);
      const { message, code } = error as NodeJS.ErrnoException;
      return { kind: "retry", why: message || String(code), notBegun: wasNeverSent(error) };
    } finally {
      leave(reply !== undefined);
    }
    const heardMs = ctx.clock.nowMs();
    if (GATEWAY_FAILURES.has(reply.status)) agents.missed(ctx);
    else agents.reached(ctx);
    const outcome = classifyResponse(reply, isRepeated);
    if (outcome.kind === "result") return { ...outcome, sentMs, heardMs, isRepeated };
    if (outcome.kind === "refused") return { ...outcome, status: reply.status };
    const waitMs = retryAfterMs(reply.retryAfter, ctx.clock.dateMs());
    // Under load most requests get 429, repeatedly. They are waiting, so this does not count as a failure.
    const kind = reply.status === TOO_MANY ? "transit" : outcome.kind;
    return { kind, why: `status ${reply.status}`, waitMs, notBegun: isBusyStatus(reply.status) };
  }

  const transport: RemoteTransport = {
    backOff,
    attempt: post,
    isSpent: (failed, polls) => failed >= attempts || failed + polls >= MAX_POLLS,
    onTimedAnswer: (ctx, isAfterT) =>
      turns.noteTimedAnswer(ctx, addressed(target.url, ctx.address), isAfterT),
    nameOf: ({ address }) => originOf(addressed(target.url, address)),
  };
  const get = probeGet(pool, target.headers, probeTimeoutMs(timeoutMs, host));
  const probe =
    probeUrl === undefined
      ? undefined
      : httpProbe(probeUrl, agents, get, probeQueue(queue, limits, host.clock));
  return defineAgent<null, unknown, unknown>({
    capabilities: read.names("capabilities", ["http"]),
    init(ctx) {
      agents.add(ctx, "present");
      turns.add(ctx, addressed(target.url, ctx.address));
      return null;
    },
    ...remoteTurns(transport, agents),
    ...(probe && { probe: (_state, ctx, untimed) => probe(ctx, untimed) }),
  }) as Behavior;
}

/** Paths of one server may or may not lead to different devices. */
function systemsOf(url: string, probeUrl = ""): Systems {
  if (isTemplate(url.split("/")[2] ?? "")) return "each";
  return isTemplate(url) || isTemplate(probeUrl) ? "unknown" : "one";
}
