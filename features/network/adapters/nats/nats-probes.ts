import type { Probe } from "../../../../base/api/actor/behavior.ts";
import type { ActorContext } from "../../../../base/api/actor/context.ts";
import type { Clock } from "../../../../base/api/actor/ports.ts";
import { classifyResponse } from "../../../../base/platform/http/http-answer.ts";
import { isDownStatus } from "../../../../base/platform/http/http-retry.ts";
import type { Exchange, RemoteAgents } from "../shared/remote-agents.ts";
import type { NatsClient, NatsReply } from "./nats-client.ts";

/** How long the agents of a thread share one result of the common probe, ms. */
const SHARED_MS = 1000;
/** Where the common probe is answered, an agent's own subject is tried this often, ms. */
const RETRY_OWN_MS = 60_000;

/** The collaborators of {@link natsProbe}. */
export interface NatsProbesParts {
  readonly subject: string;
  readonly timeoutMs: number;
  /** Whether probes decide presence. They do not where announcements do. */
  readonly showPresence: boolean;
  readonly line: NatsClient;
  readonly agents: RemoteAgents;
  readonly clock: Clock;
}

/** Probes each agent on its own subject. An agent that has no subscriber there falls back to the common subject. */
export function natsProbe(
  parts: NatsProbesParts,
): (ctx: ActorContext, place: string) => Promise<Probe | undefined> {
  const { subject, timeoutMs, showPresence, line, agents, clock } = parts;
  /** Agents that have answered on their own subject. */
  const answering = new Set<number>();
  /** Agents that went offline because no probe had a subscriber. */
  const unserved = new Set<number>();
  const retryOwnMs = new Map<number, number>();
  let shared: { readonly atMs: number; readonly outcome: Promise<Outcome> } | undefined;

  async function probeShared(ctx: ActorContext): Promise<Probe | undefined> {
    const nowMs = clock.nowMs();
    if (shared === undefined || nowMs - shared.atMs > SHARED_MS)
      shared = { atMs: nowMs, outcome: askAll(shared === undefined) };
    const { atMs, outcome } = shared;
    const { reply, exchange } = await outcome;
    if (showPresence && isFailure(reply)) agents.probeFailed(ctx, atMs, whyOf(reply));
    else if (showPresence && reply.kind === "reply") agents.probeAnswered(ctx, "shared");
    if (exchange !== undefined) {
      if (unserved.delete(ctx.self)) agents.setPresence(ctx, "present");
      return agents.probedShared(ctx, exchange);
    }
    retryOwnMs.delete(ctx.self);
    // A process that answers messages need not answer probes.
    if (showPresence && reply.kind !== "reply" && !agents.hasAnswered(ctx)) {
      unserved.add(ctx.self);
      // Where other devices answer their own probes, this one would too.
      if (answering.size > 0) agents.setPresence(ctx, "absent");
      else agents.missed(ctx);
    }
    return undefined;
  }

  /** The first time, waits to see whether more than one process answers. */
  async function askAll(isFirst: boolean): Promise<Outcome> {
    const sentMs = clock.nowMs();
    const { first, isAlone } = line.requestAll(subject, timeoutMs);
    const reply = await first;
    const exchange = exchangeOf(reply, sentMs, clock.nowMs());
    const counted = isAlone.then((alone) => alone || agents.noteSeveral(clock.nowMs()));
    if (isFirst) await counted;
    if (exchange !== undefined) agents.recordShared(exchange);
    return { reply, exchange };
  }

  /** Measures the agent at `place` (`1.2.3`). No reply gives undefined and is not a failure. */
  return async function probe(ctx: ActorContext, place: string): Promise<Probe | undefined> {
    await line.tried;
    if (line.trouble !== undefined) return undefined;
    const sentMs = clock.nowMs();
    if (sentMs < (retryOwnMs.get(ctx.self) ?? 0)) return probeShared(ctx);
    const { signal } = new AbortController();
    const reply = await line.request({
      subject: `${subject}.${place}`,
      body: "",
      timeoutMs,
      signal,
    });
    const exchange = exchangeOf(reply, sentMs, clock.nowMs());
    if (reply.kind === "reply") answering.add(ctx.self);
    if (reply.kind === "reply" && !isFailure(reply)) {
      unserved.delete(ctx.self);
      if (showPresence) agents.probeAnswered(ctx, "own");
      return exchange && agents.probed(ctx, exchange);
    }
    if (line.trouble !== undefined) return undefined;
    if (!answering.has(ctx.self)) {
      retryOwnMs.set(ctx.self, sentMs + RETRY_OWN_MS);
      return probeShared(ctx);
    }
    if (showPresence && reply.kind === "away") agents.setPresence(ctx, "absent", reply.why);
    else if (showPresence) agents.probeFailed(ctx, sentMs, whyOf(reply));
    return undefined;
  };
}

/** The reply to the common probe, and its measurement if it has a result. */
interface Outcome {
  readonly reply: NatsReply;
  readonly exchange: Exchange | undefined;
}

function isFailure(reply: NatsReply): boolean {
  return reply.kind === "reply" && isDownStatus(reply.status);
}

function whyOf(reply: NatsReply): string {
  return reply.kind === "reply" ? `status ${reply.status}` : reply.why;
}

function exchangeOf(reply: NatsReply, sentMs: number, heardMs: number): Exchange | undefined {
  if (reply.kind !== "reply") return undefined;
  const outcome = classifyResponse({ ...reply, retryAfter: undefined });
  return outcome.kind === "result" ? { ...outcome, sentMs, heardMs } : undefined;
}
