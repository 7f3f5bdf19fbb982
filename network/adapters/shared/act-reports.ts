import type { ActorContext } from "../../../api/actor/context.ts";
import { type Result, ready } from "../../../api/actor/result.ts";
import { setNewest } from "../../../coordination/primitives/bounded-map.ts";
import type { Exchange, RemoteAgents } from "./remote-agents.ts";

/** Promised reports that are remembered; the oldest is evicted first. An aborted operation never collects its own. */
const MAX_PROMISED = 100_000;

/** An answer that has a result. */
export interface Answered extends Exchange {
  readonly result: Result;
}

/**
 * Collects remote systems' reports of when they acted. A system reports in its answer, or promises there to answer a
 * second request at T. Only one that has promised gets that request, because others would take it for a message.
 */
export class ActReports {
  readonly #agents: RemoteAgents;
  /** By idempotency key. */
  readonly #promised = new Map<string, true>();

  constructor(agents: RemoteAgents) {
    this.#agents = agents;
  }

  /** Notes the answer to the current turn's message, whose idempotency key is `key`. */
  answered(ctx: ActorContext, key: string, { result, report }: Answered): void {
    if (ctx.envelope.operation === undefined || result.state !== 1) return;
    if (report.reportsAct && report.actedMs === undefined)
      setNewest(this.#promised, key, true, MAX_PROMISED);
    else this.#note(ctx, report.actedMs);
  }

  /** The `act` turn of the message `key`. `send` makes a request with an idempotency key and a body. */
  async collect(
    ctx: ActorContext,
    key: string,
    send: (id: string, body: string) => Promise<Answered>,
  ): Promise<Result> {
    ctx.remote.actedAt(undefined);
    // The wait for a report is not the time that a message takes.
    ctx.measured(Number.NaN, Number.NaN);
    if (!this.#promised.has(key)) return ready();
    const id = `${key}_act`;
    const answer = await send(id, JSON.stringify({ id, agent: ctx.address, actOf: key }));
    this.#promised.delete(key);
    this.#agents.record(ctx, answer);
    this.#note(ctx, answer.report.actedMs);
    return answer.result;
  }

  #note(ctx: ActorContext, actedMs: number | undefined): void {
    ctx.remote.actedAt(actedMs === undefined ? undefined : this.#agents.toMeshMs(ctx, actedMs));
  }
}
