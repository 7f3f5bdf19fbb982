import type { Probe, UntimedWait } from "../../../api/actor/behavior.ts";
import type { ActorContext } from "../../../api/actor/context.ts";
import { MeshError } from "../../../api/actor/errors.ts";
import {
  carriesResult,
  classifyResponse,
  type ResponseOutcome,
} from "../../../platform/http/http-answer.ts";
import type { HttpReply } from "../../../platform/http/http-pool.ts";
import { wasConnectionClosed } from "../../../platform/http/http-retry.ts";
import type { Exchange, RemoteAgents } from "../shared/remote-agents.ts";
import { addressed, isTemplate } from "../shared/url-template.ts";
import type { ProbeQueue } from "./probe-queue.ts";

/** How long the agents of a thread share one probe result, ms. */
const SHARED_MS = 1000;

/** Sends one probe's request. Rejects if it gets no response. */
export type ProbeGet = (
  url: string,
  how: { readonly onNewConnection: boolean },
) => Promise<HttpReply>;

/** Probes a thread's HTTP agents: each at its own URL if that is a template, and otherwise all with one request. */
export function httpProbe(
  url: string,
  agents: RemoteAgents,
  get: ProbeGet,
  enter: ProbeQueue,
): (ctx: ActorContext, untimed?: UntimedWait) => Promise<Probe | undefined> {
  /** By agent: when the first of its consecutive unanswered probes was sent, ms. */
  const silentSinceMs = new Map<number, number>();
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

  /** One lost request is no reason to skip an agent; a second is. */
  function missed(ctx: ActorContext, sentMs: number): void {
    const sinceMs = silentSinceMs.get(ctx.self) ?? sentMs;
    silentSinceMs.set(ctx.self, sinceMs);
    if (sinceMs === sentMs) agents.missed(ctx);
    else agents.setPresence(ctx, "absent");
  }

  /** Rejects if the probe gets no answer, or no result. */
  async function send(ctx: ActorContext): Promise<Probe | undefined> {
    const nowMs = ctx.clock.nowMs();
    if (!isOwn && nowMs - (shared?.sentMs ?? Number.NEGATIVE_INFINITY) > SHARED_MS)
      shared = attempt(ctx);
    const { sentMs, outcome } = shared ?? attempt(ctx);
    const exchange = await outcome.catch((error) => {
      missed(ctx, sentMs);
      throw error;
    });
    if (silentSinceMs.delete(ctx.self) || isOwn) agents.setPresence(ctx, "present");
    if (typeof exchange === "number")
      throw new MeshError("MESH_REMOTE_UNAVAILABLE", `probe: status ${exchange}`);
    return isOwn ? agents.probed(ctx, exchange) : agents.probedShared(ctx, exchange);
  }

  return async function probe(ctx, untimed): Promise<Probe | undefined> {
    // A shared request and the few probes of a circuit breaker skip the queue.
    if (!isOwn || untimed === undefined) return send(ctx);
    const leave = await untimed(enter(addressed(url, ctx.address)));
    try {
      // Its next incarnation has a probe of its own in the queue.
      return agents.isCurrent(ctx) ? await send(ctx) : undefined;
    } finally {
      leave();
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
