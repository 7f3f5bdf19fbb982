import type { Probe } from "../../../../base/api/actor/behavior.ts";
import type { ActorContext } from "../../../../base/api/actor/context.ts";
import type { Presence } from "../../../../base/api/actor/remote-system.ts";
import type { Report, Stamps } from "../../../../base/platform/http/http-answer.ts";
import { PROBES_UNTIL_DOWN } from "../../../../base/platform/http/http-retry.ts";
import { SharedClock } from "./shared-clock.ts";

/** A request and its answer. `sentMs` and `heardMs` are by the mesh clock. */
export interface Exchange {
  readonly sentMs: number;
  readonly heardMs: number;
  readonly stamps: Stamps | undefined;
  readonly report: Report;
  /** An earlier attempt may have been handled, so the answer may be a stored one with old stamps. */
  readonly isRepeated?: boolean;
}

/** Whether the agents of an endpoint are one system, as behind one URL, or are each their own. */
export type Systems = "one" | "each" | "unknown";

/** If the clocks of this many agents agree, an endpoint of unknown systems is taken to be one. */
const AGREEING = 16;
/** Such an endpoint's clock replaces an agent's own only if it is this many times more exact. */
const MORE_EXACT = 4;
/** Exchanges during which a much faster one replaces the estimates. */
const FIRST_EXCHANGES = 8;
/** A reported queue depth holds for this long, ms. Otherwise an agent that was busy once would never be chosen again. */
const QUEUE_DEPTH_MS = 30_000;

/** What is known of one agent's remote system. */
interface RemoteAgent {
  readonly ctx: ActorContext;
  presence: Presence;
  /** The shortest round trip of its own stamped exchanges, ms; Infinity before the first. */
  leastRttMs: number;
  exchanges: number;
  /** Whether it has answered a message. */
  hasAnswered: boolean;
  /** Its consecutive failed probes, and when the latest of them was sent, ms. */
  failedProbes: number;
  failedProbeMs: number;
  queueDepthTimer: NodeJS.Timeout | undefined;
}

/**
 * The remote systems behind one endpoint's agents on this thread. Turns their answers into each agent's latency,
 * processing time, queue depth, clock and presence.
 */
export class RemoteAgents {
  readonly #systems: Systems;
  readonly #agents = new Map<number, RemoteAgent>();
  readonly #shared = new SharedClock();
  /** Agents that have a clock of their own. */
  #stamped = 0;
  #hasSharedProbe = false;

  constructor(systems: Systems) {
    this.#systems = systems;
  }

  /** Registers an agent's new incarnation, which inherits the presence of the one before. */
  add(ctx: ActorContext, presence: Presence): void {
    const before = this.#agents.get(ctx.self);
    const fresh = {
      presence,
      leastRttMs: Number.POSITIVE_INFINITY,
      exchanges: 0,
      hasAnswered: false,
      failedProbes: 0,
      failedProbeMs: Number.NaN,
    };
    clearTimeout(before?.queueDepthTimer);
    const agent = { ...fresh, ...before, ctx, queueDepthTimer: undefined };
    this.#agents.set(ctx.self, agent);
    ctx.remote.setPresence(agent.presence);
    ctx.remote.setQueueDepth(0);
  }

  /** False once the agent has a later incarnation than that of `ctx`. */
  isCurrent(ctx: ActorContext): boolean {
    return this.#agentOf(ctx).ctx === ctx;
  }

  presenceOf(ctx: ActorContext): Presence {
    return this.#agentOf(ctx).presence;
  }

  setPresence(ctx: ActorContext, presence: Presence, reason?: string): void {
    const agent = this.#agentOf(ctx);
    agent.presence = presence;
    agent.ctx.remote.setPresence(presence, reason);
  }

  /** A probe that was sent at `sentMs` got no answer, or a 5xx. One is no reason to skip an agent; a second is. */
  probeFailed(ctx: ActorContext, sentMs: number, why: string): void {
    const agent = this.#agentOf(ctx);
    // A probe that agents share may be reported to one of them twice.
    if (sentMs !== agent.failedProbeMs) agent.failedProbes++;
    agent.failedProbeMs = sentMs;
    if (agent.failedProbes >= PROBES_UNTIL_DOWN) this.setPresence(ctx, "absent", `probe: ${why}`);
  }

  /** A probe got any other answer. One that agents share, unlike its `own`, ends only what such probes have caused. */
  probeAnswered(ctx: ActorContext, whose: "own" | "shared"): void {
    const agent = this.#agentOf(ctx);
    if (agent.failedProbes > 0 || whose === "own") this.setPresence(ctx, "present");
    agent.failedProbes = 0;
  }

  /** A request did not reach the agent's system. */
  missed(ctx: ActorContext): void {
    if (this.presenceOf(ctx) === "present") this.setPresence(ctx, "unconfirmed");
  }

  /**
   * A request reached the agent's system. If that may serve all agents, it is taken to be back for them too, because
   * they would otherwise never get another task.
   */
  reached(ctx: ActorContext): void {
    if (this.presenceOf(ctx) === "present") return;
    // Only a good probe ends what failed probes have begun. Otherwise the agent would go up and down with each request.
    if (this.#agentOf(ctx).failedProbes >= PROBES_UNTIL_DOWN) return;
    this.setPresence(ctx, "present");
    if (this.#systems !== "each" && this.#shared.isTrusted(ctx.clock.nowMs()))
      this.changeAll("unconfirmed", "present");
  }

  /** Changes the presence of all agents that have `from`. */
  changeAll(from: Presence, to: Presence): void {
    for (const { ctx, presence } of this.#agents.values())
      if (presence === from) this.setPresence(ctx, to);
  }

  hasAnswered(ctx: ActorContext): boolean {
    return this.#agentOf(ctx).hasAnswered;
  }

  /** Notes that several processes have answered one request. */
  noteSeveral(nowMs: number): void {
    this.#shared.distrust(nowMs);
  }

  /** Records the answer to the current turn's message, which has waited `waitedMs` for T; NaN if that is unknown. */
  answered(ctx: ActorContext, exchange: Exchange, waitedMs = 0): void {
    const agent = this.#agentOf(ctx);
    // Without stamps, transit cannot be separated from processing, so it all counts as processing.
    const whole = { rttMs: 0, processingMs: exchange.heardMs - exchange.sentMs };
    const { rttMs, processingMs } = this.record(ctx, exchange) ?? whole;
    // Until now the times were those of probes, which do no work and may have gone to another process.
    if (!agent.hasAnswered) ctx.remote.resetTimes();
    agent.hasAnswered = true;
    ctx.measured(rttMs, Math.max(0, processingMs - waitedMs));
  }

  /** The result of a probe that the agent's own system answered. */
  probed(ctx: ActorContext, exchange: Exchange): Probe {
    const times = this.record(ctx, exchange) ?? { rttMs: exchange.heardMs - exchange.sentMs };
    return this.#agentOf(ctx).hasAnswered ? { rttMs: times.rttMs } : times;
  }

  /** Records a probe for all agents; call it once for each such probe. */
  recordShared({ sentMs, stamps, heardMs }: Exchange): void {
    this.#hasSharedProbe = true;
    if (stamps !== undefined) this.#shared.observe(sentMs, stamps, heardMs);
  }

  /** What a probe for all agents says about one; undefined if it may have measured another system. */
  probedShared(ctx: ActorContext, exchange: Exchange): Probe | undefined {
    const { sentMs, stamps, heardMs } = exchange;
    const agent = this.#agentOf(ctx);
    const hasOwn = Number.isFinite(agent.leastRttMs);
    if (!this.#shared.isTrusted(heardMs) || (hasOwn && this.#systems !== "one")) return undefined;
    if (stamps === undefined) return { rttMs: heardMs - sentMs };
    if (this.#systems === "one")
      ctx.remote.exchanged(sentMs, stamps.receivedMs, stamps.answeredMs, heardMs);
    const times = timesOf(exchange, stamps, this.#shared.toMesh(stamps.receivedMs));
    return agent.hasAnswered ? { rttMs: times.rttMs } : times;
  }

  /** Records the queue depth and the stamps of an answer. Returns its times if it has valid stamps. */
  record(ctx: ActorContext, exchange: Exchange): Times | undefined {
    const { sentMs, stamps, heardMs, report } = exchange;
    if (report.queueDepth !== undefined) this.setQueueDepth(ctx, report.queueDepth);
    if (stamps === undefined) return undefined;
    const { receivedMs, answeredMs } = stamps;
    if (exchange.isRepeated) return { rttMs: Number.NaN, processingMs: answeredMs - receivedMs };
    if (!ctx.remote.exchanged(sentMs, receivedMs, answeredMs, heardMs)) return undefined;
    const agent = this.#agentOf(ctx);
    if (!Number.isFinite(agent.leastRttMs)) this.#stamped++;
    const rttMs = heardMs - sentMs - (answeredMs - receivedMs);
    // A first exchange includes connecting and warming up, and the estimates would take dozens more to forget it.
    if (2 * rttMs + 1 < agent.leastRttMs && agent.exchanges < FIRST_EXCHANGES)
      ctx.remote.resetTimes();
    agent.exchanges++;
    agent.leastRttMs = Math.min(agent.leastRttMs, rttMs);
    this.#shared.observe(sentMs, stamps, heardMs);
    return timesOf(exchange, stamps, this.toMeshMs(ctx, receivedMs));
  }

  /** Records the messages that wait at the agent's system. */
  setQueueDepth(ctx: ActorContext, depth: number): void {
    const agent = this.#agentOf(ctx);
    const { remote } = agent.ctx;
    remote.setQueueDepth(depth);
    clearTimeout(agent.queueDepthTimer);
    agent.queueDepthTimer =
      depth > 0 ? setTimeout(() => remote.setQueueDepth(0), QUEUE_DEPTH_MS).unref() : undefined;
  }

  /** The T of the current turn's operation on the agent's remote clock, ms; undefined without a T. */
  arrivalMs(ctx: ActorContext): number | undefined {
    const { operation } = ctx.envelope;
    if (operation?.arrivalMs === undefined) return undefined;
    return this.#usesShared(ctx)
      ? this.#shared.toRemote(operation.arrivalMs)
      : operation.localArrivalMs;
  }

  /** Converts a time of the agent's remote clock to the mesh clock, ms. */
  toMeshMs(ctx: ActorContext, remoteMs: number): number {
    return this.#usesShared(ctx) ? this.#shared.toMesh(remoteMs) : ctx.remote.toMeshMs(remoteMs);
  }

  #usesShared(ctx: ActorContext): boolean {
    const nowMs = ctx.clock.nowMs();
    if (!this.#shared.isTrusted(nowMs) || !Number.isFinite(this.#shared.boundMs)) return false;
    const boundMs = this.#agentOf(ctx).leastRttMs / 2;
    if (!Number.isFinite(boundMs)) return this.#systems === "one" || this.#hasSharedProbe;
    const factor = this.#systems === "one" ? 1 : MORE_EXACT;
    if (!this.#isOneSystem(nowMs) || factor * this.#shared.boundMs >= boundMs) return false;
    const remoteMs = this.#shared.toRemote(nowMs);
    return this.#shared.agreesWith(remoteMs - ctx.remote.toMeshMs(remoteMs), boundMs, nowMs);
  }

  #isOneSystem(nowMs: number): boolean {
    if (this.#systems !== "unknown") return this.#systems === "one";
    return this.#stamped >= AGREEING && this.#shared.isTrusted(nowMs);
  }

  #agentOf(ctx: ActorContext): RemoteAgent {
    if (!this.#agents.has(ctx.self)) this.add(ctx, "present");
    return this.#agents.get(ctx.self) as RemoteAgent;
  }
}

/** The parts of a request's duration, ms. */
interface Times {
  /** Twice the outbound latency, because the impedance model takes half the round trip as the delivery time. */
  readonly rttMs: number;
  readonly processingMs: number;
}

/** `arrivedMs` is when the request arrived, by the mesh clock. */
function timesOf({ sentMs, heardMs }: Exchange, stamps: Stamps, arrivedMs: number): Times {
  const processingMs = stamps.answeredMs - stamps.receivedMs;
  const thereMs = Math.min(heardMs - sentMs - processingMs, arrivedMs - sentMs);
  return { rttMs: 2 * Math.max(0, thereMs), processingMs };
}
