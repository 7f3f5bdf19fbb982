/** Questions that check `later` and `ctx.emit`: a bookkeeper counts one, emits its count, and has another answer it. */

import type { ActorContext } from "../../base/api/actor/context.ts";
import { later } from "../../base/api/actor/later.ts";
import type { ActorRef } from "../../base/api/actor/ref.ts";
import { type Result, ready } from "../../base/api/actor/result.ts";
import type { EmittedEvent } from "../../base/api/mesh/mesh-events.ts";
import type { Oracle } from "./oracle.ts";

/** A question whose answer is its number. Each bookkeeper of `via` passes it on, after a turn of `takesMs`. */
export interface Relay {
  readonly question: number;
  readonly via: readonly ActorRef[];
  readonly takesMs?: number | undefined;
}

/** How many questions a bookkeeper has had. It is part of the snapshot, so a death rolls it back with its turns. */
export interface RelayCount {
  relays: number;
}

/** Whether a message is such a question. */
export function isRelay(message: unknown): message is Relay {
  return typeof message === "object" && message !== null && "question" in message;
}

/** The turn of a question. One that takes time emits first, so that its worker may die with the event held back. */
export function handleRelay(
  count: RelayCount,
  relay: Relay,
  ctx: ActorContext,
): Result | Promise<Result> {
  const { question, via, takesMs } = relay;
  const [next, ...rest] = via;
  ctx.emit("relay", ++count.relays);
  const answer = (): Result =>
    next === undefined ? ready(question) : later(ctx.ask(next, { question, via: rest }));
  return takesMs === undefined ? answer() : ctx.timers.sleep(takesMs).then(answer);
}

/**
 * Returns a listener that checks that each bookkeeper's events count up by one. Events may wait in their worker's heap
 * while main stalls, and die with it, so only a stall excuses a gap.
 */
export function eventCheck(oracle: Oracle, stalledMs: () => number): (event: EmittedEvent) => void {
  const latest = new Map<string, { readonly count: number; readonly stalledMs: number }>();
  return ({ agent, value }) => {
    const [count, last] = [Number(value), latest.get(agent) ?? { count: 0, stalledMs: 0 }];
    const isExcused = count > last.count && stalledMs() > last.stalledMs;
    if (count !== last.count + 1 && !isExcused)
      oracle.accuse("emitted", `${agent} emits ${count} after ${last.count}`);
    latest.set(agent, { count, stalledMs: stalledMs() });
  };
}
