import { FLAG_PROCESSING_MEASURED } from "../../base/coordination/registry/registry.ts";
import type { ThreadContext } from "../thread/context.ts";

/** A send that overflows costs 1 µs while the overflow is empty. That doubles this often until it is full. */
const DOUBLINGS = 20;
/** The longest delay, ms: a producer is slowed, never stopped. */
const MAX_DELAY_MS = 1_000;
/** The least time that a receiver is taken to need for a message, and the time if it is not known, ms. */
const MIN_TURN_MS = 0.001;
const UNKNOWN_TURN_MS = 0.01;
/** A receiver whose turn has lasted this much longer than four usual ones is blocked, ms. */
const BLOCKED_MS = 100;

/**
 * Slows `source`, whose message for the row `target` has overflowed. `backlog` is what waits for that target, in
 * mailboxes. Any thread may call it; a lost update only shortens a delay.
 *
 * The cost grows with the square of the lead that the target's backlog has over the sender's own. So a producer without end
 * settles at its receiver's rate, a few mailboxes ahead, and a cycle in which all are equally behind runs at full speed.
 */
export function chargeProducer(
  thread: ThreadContext,
  source: number,
  target: number,
  backlog: number,
): void {
  const { view, plan, nowMs } = thread;
  const { credits, delayedUntilMs, fill } = view.gauge;
  if (source < 0) return;
  const lead = Math.max(0, backlog - backlogOf(thread, source) - 1);
  const turnMs = turnMsOf(thread, target);
  const isLocal = view.placement[target] !== 0;
  const messages = isLocal ? view.registry.queueDepth[target] : backlog * plan.bounds.maxMessages;
  let delayMs = Math.max(0, delayedUntilMs[source] - nowMs);
  // The receiver must not run out of work meanwhile.
  delayMs = Math.max(delayMs, Math.min(delayMs + lead * lead * turnMs, (messages * turnMs) / 2));
  if (credits[source] > 0) Atomics.sub(credits, source, 1);
  else delayMs += 2 ** (DOUBLINGS * Math.min(1, fill)) / 1000;
  delayedUntilMs[source] = nowMs + Math.min(MAX_DELAY_MS, delayMs);
}

/** What waits for a row, in mailboxes: 1 is a full one. */
export function backlogOf({ view, plan }: ThreadContext, row: number): number {
  const { queueDepth, queueBytes } = view.registry;
  return Math.max(
    queueDepth[row] / plan.bounds.maxMessages,
    queueBytes[row] / plan.bounds.maxBytes,
  );
}

/** 0 for a receiver that is blocked: it has no rate to settle at, so only the overflow's limit matters. */
function turnMsOf({ view, nowMs }: ThreadContext, row: number): number {
  const { flags, processingMs, currentSinceMs } = view.registry;
  const isKnown = view.placement[row] !== 0 && (flags[row] & FLAG_PROCESSING_MEASURED) !== 0;
  const turnMs = Math.max(MIN_TURN_MS, isKnown ? processingMs[row] : UNKNOWN_TURN_MS);
  const isBlocked =
    currentSinceMs[row] > 0 && nowMs - currentSinceMs[row] > 4 * turnMs + BLOCKED_MS;
  return isBlocked ? 0 : turnMs;
}

/** Delays the turns of the agents that {@link chargeProducer} has slowed. */
export class ProducerPacing {
  readonly #thread: ThreadContext;
  readonly #delayed = new Set<number>();
  /** By millisecond: the agents that resume then. One timer each would crowd out the agents' own. */
  readonly #due = new Map<number, number[]>();

  constructor(thread: ThreadContext) {
    this.#thread = thread;
    thread.departures.onAgent((agent) => this.#delayed.delete(agent));
  }

  /** For an agent that was charged: whether its turn has to wait. It is then queued again later. Priority 3 never waits. */
  delays(agent: number): boolean {
    const { mailboxes, view, wheel, nowMs } = this.#thread;
    const { delayedUntilMs } = view.gauge;
    if (mailboxes.isUrgent(agent)) return false;
    if (this.#delayed.has(agent)) return true;
    // A timer takes a millisecond, so shorter delays add up first.
    if (delayedUntilMs[agent] < nowMs + 1) {
      if (delayedUntilMs[agent] <= nowMs) delayedUntilMs[agent] = 0;
      return false;
    }
    const dueMs = Math.floor(delayedUntilMs[agent]);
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
      view.gauge.delayedUntilMs[agent] = 0;
      runQueue.push(agent);
    }
    this.#due.delete(dueMs);
  }
}
