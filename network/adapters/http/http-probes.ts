import type { Probe } from "../../../api/actor/behavior.ts";
import type { ActorContext } from "../../../api/actor/context.ts";
import { MeshError } from "../../../api/actor/errors.ts";
import { classifyResponse } from "../../../platform/http/http-answer.ts";
import type { HttpReply } from "../../../platform/http/http-pool.ts";
import type { Exchange, RemoteAgents } from "../shared/remote-agents.ts";
import { addressed, isTemplate } from "../shared/url-template.ts";

/** How long the agents of a thread share one probe result, ms. */
const SHARED_MS = 1000;

/** Probes a thread's HTTP agents: each at its own URL if that is a template, and otherwise all with one request. */
export class HttpProbes {
  readonly #url: string;
  readonly #agents: RemoteAgents;
  readonly #get: (url: string) => Promise<HttpReply>;
  /** By agent: when the first of its consecutive unanswered probes was sent, ms. */
  readonly #silentSinceMs = new Map<number, number>();
  #shared: Attempt | undefined;

  constructor(url: string, agents: RemoteAgents, get: (url: string) => Promise<HttpReply>) {
    this.#url = url;
    this.#agents = agents;
    this.#get = get;
  }

  /** Rejects if the probe gets no answer, or no result. */
  async probe(ctx: ActorContext): Promise<Probe | undefined> {
    const isOwn = isTemplate(this.#url);
    const nowMs = ctx.clock.nowMs();
    if (!isOwn && nowMs - (this.#shared?.sentMs ?? Number.NEGATIVE_INFINITY) > SHARED_MS)
      this.#shared = this.#attempt(ctx, true);
    const { sentMs, outcome } = this.#shared ?? this.#attempt(ctx, false);
    const exchange = await outcome.catch((error) => {
      this.#missed(ctx, sentMs);
      throw error;
    });
    if (this.#silentSinceMs.delete(ctx.self) || isOwn) this.#agents.setPresence(ctx, "present");
    if (typeof exchange === "number")
      throw new MeshError("MESH_REMOTE_UNAVAILABLE", `probe: status ${exchange}`);
    return isOwn ? this.#agents.probed(ctx, exchange) : this.#agents.probedShared(ctx, exchange);
  }

  #attempt({ address, clock }: ActorContext, isShared: boolean): Attempt {
    const sentMs = clock.nowMs();
    const outcome = this.#get(addressed(this.#url, address)).then((reply) => {
      const outcome = classifyResponse(reply);
      if (outcome.kind !== "result") return reply.status;
      const exchange = { ...outcome, sentMs, heardMs: clock.nowMs() };
      if (isShared) this.#agents.recordShared(exchange);
      return exchange;
    });
    return { sentMs, outcome };
  }

  /** One lost request is no reason to skip an agent; a second is. */
  #missed(ctx: ActorContext, sentMs: number): void {
    const sinceMs = this.#silentSinceMs.get(ctx.self) ?? sentMs;
    this.#silentSinceMs.set(ctx.self, sinceMs);
    if (sinceMs === sentMs) this.#agents.missed(ctx);
    else this.#agents.setPresence(ctx, "absent");
  }
}

/** One request. Its outcome is the status if the response has no result. */
interface Attempt {
  readonly sentMs: number;
  readonly outcome: Promise<Exchange | number>;
}
