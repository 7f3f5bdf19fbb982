import type { Probe, UntimedWait } from "../../../api/actor/behavior.ts";
import type { ActorContext } from "../../../api/actor/context.ts";
import { MeshError } from "../../../api/actor/errors.ts";
import { classifyResponse } from "../../../platform/http/http-answer.ts";
import type { HttpReply } from "../../../platform/http/http-pool.ts";
import type { Exchange, RemoteAgents } from "../shared/remote-agents.ts";
import { addressed, isTemplate } from "../shared/url-template.ts";
import type { ProbeQueue } from "./probe-queue.ts";

/** How long the agents of a thread share one probe result, ms. */
const SHARED_MS = 1000;

/** Probes a thread's HTTP agents: each at its own URL if that is a template, and otherwise all with one request. */
export function httpProbe(
  url: string,
  agents: RemoteAgents,
  get: (url: string) => Promise<HttpReply>,
  enter: ProbeQueue,
): (ctx: ActorContext, untimed?: UntimedWait) => Promise<Probe | undefined> {
  /** By agent: when the first of its consecutive unanswered probes was sent, ms. */
  const silentSinceMs = new Map<number, number>();
  const isOwn = isTemplate(url);
  let shared: Attempt | undefined;

  function attempt({ address, clock }: ActorContext, isShared: boolean): Attempt {
    const sentMs = clock.nowMs();
    const outcome = get(addressed(url, address)).then((reply) => {
      const outcome = classifyResponse(reply);
      if (outcome.kind !== "result") return reply.status;
      const exchange = { ...outcome, sentMs, heardMs: clock.nowMs() };
      if (isShared) agents.recordShared(exchange);
      return exchange;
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
      shared = attempt(ctx, true);
    const { sentMs, outcome } = shared ?? attempt(ctx, false);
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
    return send(ctx).finally(leave);
  };
}

/** One request. Its outcome is the status if the response has no result. */
interface Attempt {
  readonly sentMs: number;
  readonly outcome: Promise<Exchange | number>;
}
