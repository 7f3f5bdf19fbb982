import { observeProcessingWithin } from "../coordination/profile.ts";
import type { ThreadView } from "../thread/memory.ts";
import { LEAST_PAUSE_MS, longestStallMs, stalledMs } from "../thread/stalls.ts";

/**
 * Measures how long turns take, without the time in which they waited for a busy worker or the process was suspended.
 * An awaited call may have overlapped a stall, so such a turn only gives bounds on the agent's time.
 */
export class TurnTimes {
  readonly #view: ThreadView;
  /** By agent: how long its open turn ran before its first `await`, ms. */
  readonly #beforeAwaitMs: Float32Array;
  /** A lower bound on the agent's own time in the latest finished turn, ms. */
  lastMs = 0.5;

  constructor(view: ThreadView) {
    this.#view = view;
    this.#beforeAwaitMs = new Float32Array(view.topology.rows);
  }

  /** A turn ran without interruption from `sinceMs` to `nowMs`. `learns` is false when the agent times itself. */
  ran(agent: number, sinceMs: number, nowMs: number, learns: boolean): void {
    const mostMs = nowMs - sinceMs;
    this.lastMs = this.#unpausedMs(sinceMs, nowMs);
    if (learns) observeProcessingWithin(this.#view.registry, agent, this.lastMs, mostMs);
  }

  /** A turn that began at `sinceMs` is suspended at `nowMs`. */
  suspended(agent: number, sinceMs: number, nowMs: number): void {
    this.#beforeAwaitMs[agent] = this.#unpausedMs(sinceMs, nowMs);
  }

  /**
   * The agent's suspended turn ends at `nowMs`. `continuedMs` is its share of the time that the thread has just spent
   * in continuations: that is the agent's own work, although it stalled the worker.
   */
  resumed(agent: number, nowMs: number, continuedMs: number, learns: boolean): void {
    const { registry, threadDoubles } = this.#view;
    const sinceMs = registry.currentSinceMs[agent];
    const awaitedMs = nowMs - sinceMs;
    const stallMs = longestStallMs(threadDoubles, sinceMs, nowMs);
    const beforeMs = this.#beforeAwaitMs[agent];
    const workMs = stallMs === 0 ? 0 : this.#unpausedMs(nowMs - continuedMs, nowMs);
    this.lastMs = beforeMs + Math.min(awaitedMs, awaitedMs - stallMs + workMs);
    if (learns) observeProcessingWithin(registry, agent, this.lastMs, beforeMs + awaitedMs);
  }

  #unpausedMs(sinceMs: number, nowMs: number): number {
    const ms = nowMs - sinceMs;
    return ms <= LEAST_PAUSE_MS ? ms : ms - stalledMs(this.#view.threadDoubles[0], sinceMs, nowMs);
  }
}
