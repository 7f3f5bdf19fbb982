import type { ThreadContext } from "../../thread/context.ts";

/** The delay for each send that overflowed is 1 µs while the overflow is empty, and doubles this often until it is full. */
const DOUBLINGS = 20;
/** The longest delay, ms: a producer is slowed, never stopped. */
const MAX_DELAY_MS = 1_000;

/**
 * Delays the next turn of an agent that adds more to the overflow than it takes from it. Agents that drain go first,
 * and the delay grows as the overflow fills, so a producer without end settles at its receiver's rate.
 */
export class ProducerPacing {
  readonly #thread: ThreadContext;
  readonly #delayed = new Set<number>();
  /** By millisecond: the agents that resume then. One timer each would crowd out the agents' own. */
  readonly #due = new Map<number, number[]>();

  constructor(thread: ThreadContext) {
    this.#thread = thread;
  }

  /** For an agent with a debt: whether its turn has to wait. It is then queued again later. Priority 3 never waits. */
  delays(agent: number): boolean {
    const { mailboxes, view, wheel, nowMs } = this.#thread;
    if (mailboxes.isUrgent(agent)) return false;
    if (this.#delayed.has(agent)) return true;
    const { debts, fill } = view.gauge;
    if (fill === 0) {
      Atomics.store(debts, agent, 0);
      return false;
    }
    const delayMs = (debts[agent] * 2 ** (DOUBLINGS * Math.min(1, fill))) / 1000;
    const dueMs = Math.ceil(nowMs + Math.min(MAX_DELAY_MS, Math.max(0.001, delayMs)));
    this.#delayed.add(agent);
    if (this.#due.get(dueMs)?.push(agent) !== undefined) return true;
    this.#due.set(dueMs, [agent]);
    wheel.schedule(dueMs, { onTimer: () => this.#resume(dueMs) }, 0);
    return true;
  }

  #resume(dueMs: number): void {
    const { view, runQueue } = this.#thread;
    for (const agent of this.#due.get(dueMs) ?? []) {
      this.#delayed.delete(agent);
      Atomics.store(view.gauge.debts, agent, 0);
      runQueue.push(agent);
    }
    this.#due.delete(dueMs);
  }
}
