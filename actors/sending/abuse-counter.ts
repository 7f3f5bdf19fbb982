import type { FailureClass } from "../../base/api/services/failure-api.ts";
import { setNewest } from "../../base/coordination/primitives/bounded-map.ts";
import type { Hooks } from "../hooks.ts";
import type { ThreadContext } from "../thread/context.ts";

/** Refusals of one sender within the window that make one anomaly: an honest agent may try a bad token a few times. */
const REFUSALS_AN_ANOMALY = 10;
const WINDOW_MS = 60_000;
/** Senders that are tracked; beyond that, the oldest is dropped. */
const MAX_SENDERS = 1_024;

/**
 * Counts each agent's refused sends, and reports every tenth refusal to main. Several reports of the class
 * BYZANTINE_BEHAVIOR, such as forged tokens, make a rogue agent (`base/coordination/safeguards/anomaly-tree.ts`).
 */
export class AbuseCounter {
  readonly #thread: ThreadContext;
  readonly #hooks: Pick<Hooks, "supervisor">;
  readonly #refused = new Map<number, { count: number; readonly sinceMs: number }>();
  readonly #failure: FailureClass | undefined;

  constructor(
    thread: ThreadContext,
    hooks: Pick<Hooks, "supervisor">,
    failure: FailureClass | undefined,
  ) {
    this.#failure = failure;
    this.#thread = thread;
    this.#hooks = hooks;
    thread.departures.onAgent((agent) => this.#refused.delete(agent));
  }

  /** Counts a refusal for `sender`; `why` is human-readable. */
  note(sender: number, why: string): void {
    const { nowMs } = this.#thread;
    const { supervisor } = this.#hooks;
    let known = this.#refused.get(sender);
    if (known === undefined || nowMs - known.sinceMs > WINDOW_MS) {
      known = { count: 0, sinceMs: nowMs };
      setNewest(this.#refused, sender, known, MAX_SENDERS);
    }
    known.count++;
    if (known.count % REFUSALS_AN_ANOMALY !== 0) return;
    const text = `${known.count} refused within a minute, the last: ${why}`;
    supervisor.reportIncident({ agent: sender, text, decision: "watch", failure: this.#failure });
  }
}
