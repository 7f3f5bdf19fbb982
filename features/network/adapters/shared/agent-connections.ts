import type { ActorContext } from "../../../../base/api/actor/context.ts";
import { getOrCreate } from "../../../../base/coordination/primitives/bounded-map.ts";
import { originOf } from "../../../../base/platform/http/http-pool.ts";
import type { ConnectionQueue, LeaveQueue } from "./connection-queue.ts";

/** Gives the turns of a thread's agents their connections, and tells the mesh which agents wait for them, and when. */
export class AgentConnections {
  readonly #queue: ConnectionQueue;
  /** By origin, and then by agent: its latest incarnation. */
  readonly #agents = new Map<string, Map<number, ActorContext>>();
  /** The agents that answered their latest timed message only after T. */
  readonly #answerAfterT = new Set<number>();

  constructor(queue: ConnectionQueue) {
    this.#queue = queue;
  }

  /** Registers an agent's new incarnation, whose requests go to `url`. */
  add(ctx: ActorContext, url: string): void {
    const agents = getOrCreate(this.#agents, originOf(url), () => new Map());
    const wasEnough = agents.size <= this.#queue.connections;
    agents.set(ctx.self, ctx);
    const becameShort = wasEnough && agents.size > this.#queue.connections;
    for (const each of becameShort ? agents.values() : [ctx]) this.#publish(each, agents.size);
  }

  /** Records whether the agent's answer to a timed message came only after it had acted. */
  noteTimedAnswer(ctx: ActorContext, url: string, isAfterT: boolean): void {
    if (isAfterT) this.#answerAfterT.add(ctx.self);
    else this.#answerAfterT.delete(ctx.self);
    this.#publish(ctx, this.#agents.get(originOf(url))?.size ?? 0);
  }

  /** Resolves when the turn may send a request to `url`. Rejects if the turn ends first. */
  async enter(ctx: ActorContext, url: string): Promise<LeaveQueue> {
    const isTimed = ctx.envelope.operation?.arrivalMs !== undefined;
    ctx.remote.setQueued(true);
    try {
      return await (isTimed && this.#answerAfterT.has(ctx.self)
        ? this.#queue.enterUntilT(url, ctx.signal)
        : this.#queue.enter(url, ctx.self, ctx.signal));
    } finally {
      ctx.remote.setQueued(false);
    }
  }

  #publish(ctx: ActorContext, agents: number): void {
    const { connections } = this.#queue;
    const takesTurns = agents > connections && !this.#answerAfterT.has(ctx.self);
    ctx.remote.setSharedConnections(takesTurns ? connections : 0);
  }
}
