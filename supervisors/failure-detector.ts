import { setNewest } from "../base/coordination/primitives/bounded-map.ts";
import { backOffMs } from "../base/platform/back-off.ts";
import { failureClass } from "./failure-classes.ts";

/** Most agents tracked at once. Beyond this, the least recently updated is dropped. */
const COUNTED = 10_000;
const BACK_OFF = { firstMs: 250, mostMs: 10_000 };

/** The verdict on an unanswered request: `retry` below the threshold, `escalated` at it, `known` above it. */
export type SilenceVerdict = "retry" | "escalated" | "known";

interface Silence {
  /** The agent's count of handled messages at its last unanswered request. */
  handled: number;
  count: number;
}

/** Counts each agent's consecutive unanswered requests. */
export class FailureDetector {
  readonly #silent = new Map<number, Silence>();
  readonly #escalateAt = failureClass("TRANSIENT_NETWORK").escalateAt;

  /** Drops the count of an agent that has left. */
  forget(agent: number): void {
    this.#silent.delete(agent);
  }

  /** Records an unanswered request. `handled` is the number of messages that the agent has handled so far. */
  note(agent: number, handled: number): SilenceVerdict {
    const known = this.#silent.get(agent);
    const count = known !== undefined && known.handled === handled ? known.count + 1 : 1;
    setNewest(this.#silent, agent, { handled, count }, COUNTED);
    if (count < this.#escalateAt) return "retry";
    return count === this.#escalateAt ? "escalated" : "known";
  }
}

/**
 * Retry delay in ms after `tried` unanswered attempts: 250 ms, doubling up to 10 s. `chance` (0 to 1) takes off up to
 * half as jitter, so that agents that fell silent together are not probed together.
 */
export function retryWaitMs(tried: number, chance: number): number {
  return backOffMs(BACK_OFF, Math.max(1, tried), chance);
}
