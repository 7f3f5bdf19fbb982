import type { Probe, UntimedWait } from "../../../../base/api/actor/behavior.ts";
import type { ActorContext } from "../../../../base/api/actor/context.ts";
import { MeshError } from "../../../../base/api/actor/errors.ts";
import type { AgentHost } from "../../../../base/api/mesh/agent-api.ts";
import {
  carriesResult,
  classifyResponse,
  type ResponseOutcome,
} from "../../../../base/platform/http/http-answer.ts";
import { HttpPool, type HttpReply } from "../../../../base/platform/http/http-pool.ts";
import {
  connectionProblem,
  isDownStatus,
  wasConnectionClosed,
} from "../../../../base/platform/http/http-retry.ts";
import type { ProbeQueue } from "./probe-queue.ts";
import type { Exchange, RemoteAgents } from "./remote-agents.ts";
import { addressed, isTemplate } from "./url-template.ts";

/** How long the agents of a thread share one probe result, ms. */
const SHARED_MS = 1000;

/** A probe's time limit as a share of the heartbeat, so that two of them end within two heartbeats, and its minimum, ms. */
const [TIMEOUT_SHARE, MIN_TIMEOUT_MS] = [0.9, 1000];

/** Sends one probe's request. Rejects if it gets no response. */
export type ProbeGet = (
  url: string,
  how: { readonly onNewConnection: boolean },
) => Promise<HttpReply>;

/** The time limit of a probe, ms, given that of a request. */
export function probeTimeoutMs(timeoutMs: number, { heartbeatMs = timeoutMs }: AgentHost): number {
  return Math.min(timeoutMs, Math.max(MIN_TIMEOUT_MS, TIMEOUT_SHARE * heartbeatMs));
}

/** Sends probes on the connections of `pool`. */
export function probeGet(
  pool: HttpPool,
  headers: Readonly<Record<string, string>>,
  timeoutMs: number,
): ProbeGet {
  /** For repeated probes. It keeps no connection, so each of its requests has a new one. */
  const singleUse = new HttpPool(pool.bounds);
  return (url, { onNewConnection }) =>
    onNewConnection
      ? singleUse.send({
          method: "GET",
          url,
          headers: { ...headers, connection: "close" },
          timeoutMs,
        })
      : pool.send({ method: "GET", url, headers, timeoutMs });
}

/** Probes a thread's HTTP agents: each at its own URL if that is a template, and otherwise all with one request. */
export function httpProbe(
  url: string,
  agents: RemoteAgents,
  get: ProbeGet,
  enter?: ProbeQueue,
): (ctx: ActorContext, untimed?: UntimedWait) => Promise<Probe | undefined> {
  const isOwn = isTemplate(url);
  let shared: Attempt | undefined;

  async function request(
    { address, clock }: ActorContext,
    onNewConnection: boolean,
  ): Promise<Exchange | number> {
    const sentMs = clock.nowMs();
    const reply = await get(addressed(url, address), { onNewConnection });
    const outcome = classifyProbe(reply);
    if (outcome.kind !== "result") return reply.status;
    const exchange = { ...outcome, sentMs, heardMs: clock.nowMs() };
    if (!isOwn) agents.recordShared(exchange);
    return exchange;
  }

  function attempt(ctx: ActorContext): Attempt {
    const sentMs = ctx.clock.nowMs();
    // A healthy server may close a kept connection just as it is used again, and the other kept ones with it.
    const outcome = request(ctx, false).catch((error: unknown) => {
      if (!wasConnectionClosed(error)) throw error;
      return request(ctx, true);
    });
    return { sentMs, outcome };
  }

  /** Rejects if the probe gets no answer, or no result. */
  async function send(ctx: ActorContext): Promise<Probe | undefined> {
    const nowMs = ctx.clock.nowMs();
    if (!isOwn && nowMs - (shared?.sentMs ?? Number.NEGATIVE_INFINITY) > SHARED_MS)
      shared = attempt(ctx);
    const { sentMs, outcome } = shared ?? attempt(ctx);
    const exchange = await outcome.catch((error) => {
      agents.probeFailed(ctx, sentMs, connectionProblem(error));
      throw error;
    });
    if (typeof exchange === "number" && isDownStatus(exchange))
      agents.probeFailed(ctx, sentMs, `status ${exchange}`);
    else agents.probeAnswered(ctx, isOwn ? "own" : "shared");
    if (typeof exchange === "number")
      throw new MeshError("MESH_REMOTE_UNAVAILABLE", `probe: status ${exchange}`);
    return isOwn ? agents.probed(ctx, exchange) : agents.probedShared(ctx, exchange);
  }

  return async function probe(ctx, untimed): Promise<Probe | undefined> {
    // A shared request and the few probes of a circuit breaker skip the queue.
    if (!isOwn || untimed === undefined || enter === undefined) return send(ctx);
    const leave = await untimed(enter(addressed(url, ctx.address), ctx.self));
    let wasAnswered = false;
    try {
      // Its next incarnation has a probe of its own in the queue.
      if (!agents.isCurrent(ctx)) return undefined;
      const measured = await send(ctx);
      wasAnswered = true;
      return measured;
    } finally {
      leave(wasAnswered);
    }
  };
}

/** Any 2xx is an answer, also with a body such as `OK`. Only a result has stamps and a report. */
function classifyProbe(reply: HttpReply): ResponseOutcome {
  const outcome = classifyResponse(reply);
  if (outcome.kind === "result" || !carriesResult(reply.status)) return outcome;
  return classifyResponse({ ...reply, status: 200, body: "" });
}

/** One request. Its outcome is the status if the response has no result. */
interface Attempt {
  readonly sentMs: number;
  readonly outcome: Promise<Exchange | number>;
}
