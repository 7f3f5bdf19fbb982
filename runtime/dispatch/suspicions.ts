import type { FailureClass } from "../../supervisors/failure-classes.ts";
import type { Dispatcher } from "./dispatcher.ts";

/** So many refusals of one sender within the window are one anomaly: an honest one may try a bad token a few times. */
const REFUSALS_AN_ANOMALY = 10;
const WINDOW_MS = 60_000;
/** Senders that are remembered; of more the oldest are forgotten. */
const MOST_SENDERS = 1_024;

/**
 * Counts what was refused of each agent, and reports every tenth refusal to main. Several reports of the class
 * BYZANTINE_BEHAVIOR, such as forged tokens, make a rogue agent (`coordination/anomaly-tree.ts`).
 */
export class Suspicions {
  readonly #dispatcher: Dispatcher;
  readonly #refused = new Map<number, { count: number; readonly sinceMs: number }>();

  readonly #failure: FailureClass | undefined;

  constructor(dispatcher: Dispatcher, failure: FailureClass | undefined) {
    this.#failure = failure;
    this.#dispatcher = dispatcher;
  }

  /** Something of `sender` was refused; `why` is for people. */
  note(sender: number, why: string): void {
    const { nowMs, agents } = this.#dispatcher;
    let known = this.#refused.get(sender);
    if (known === undefined || nowMs - known.sinceMs > WINDOW_MS) {
      known = { count: 0, sinceMs: nowMs };
      this.#refused.delete(sender);
      this.#refused.set(sender, known);
      if (this.#refused.size > MOST_SENDERS)
        this.#refused.delete(this.#refused.keys().next().value as number);
    }
    known.count++;
    if (known.count % REFUSALS_AN_ANOMALY !== 0) return;
    const text = `${known.count} refused within a minute, the last: ${why}`;
    agents.failures.found(sender, text, "watch", this.#failure, false);
  }
}
