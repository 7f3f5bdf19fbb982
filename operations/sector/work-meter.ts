import type { ThreadContext } from "../../actors/thread/context.ts";
import { unmeasuredWorkMs } from "../../actors/thread/worker-time.ts";
import type { TurnTimes } from "../../actors/turns/turn-times.ts";
import { workAfter } from "../../base/coordination/planning/worker-speed.ts";
import type { SectorOperation } from "./sector-operation.ts";

/** The time between two readings of the processor time, ms. Less work than this cannot be measured. */
const SAMPLE_MS = 10;
/** Limit on the processor time between two readings besides the turns, ms. More is from a long wait for the next send. */
const MAX_UNTIMED_MS = 2 * SAMPLE_MS;
/** Limit on the processor time for each ms of turns. More is not the operation's, but that of the agents' callbacks. */
const MAX_PROCESSOR_SHARE = 16;

/** Limit on the expected time of all turns, as a multiple of that of the measured ones. A few cold turns say little. */
const MAX_EXTRAPOLATION = 16;

/** Time that was expected and that was taken for some agents, ms. */
class Tally {
  agents = 0;
  expectedMs = -0;
  tookMs = -0;
}

/**
 * Measures the work of one operation on one worker, and publishes it as that of the operation's agents.
 *
 * The clock gives the time of the operation's own turns, but that includes the time in which other threads had the core,
 * and lacks what runs between turns or after an `await`. So it is scaled by the thread's processor time for each ms of
 * all its turns.
 */
export class WorkMeter {
  /** The operation's parts on this thread that have not closed. */
  parts = 0;
  readonly #thread: ThreadContext;
  readonly #times: TurnTimes;
  /** The time for an agent that has not been measured, ms. */
  readonly #firstMs: number;
  readonly #planning = new Tally();
  readonly #turns = new Tally();
  /** The latest readings: the clock, the processor time, and the time of all turns and of this operation's planning. */
  #atMs = -0;
  #processorMs = -0;
  #timedMs = -0;
  /** The sums of the last two over the samples. */
  #processorSumMs = -0;
  #timedSumMs = -0;

  constructor(thread: ThreadContext, times: TurnTimes) {
    this.#thread = thread;
    this.#times = times;
    this.#firstMs = unmeasuredWorkMs(thread.view, thread.view.thread);
    this.#read();
  }

  /** The processor time that an agent is expected to take, ms. */
  expectedMs(agent: number): number {
    return this.#thread.view.workMs[agent] || this.#firstMs;
  }

  /** A part has been planned, which took `tookMs`. */
  planned(part: SectorOperation, tookMs: number): void {
    const planning = this.#planning;
    for (let bit = part.nextBit(0); bit < part.agents; bit = part.nextBit(bit + 1)) {
      planning.agents++;
      planning.expectedMs += this.expectedMs(part.firstAgent + bit);
    }
    planning.tookMs += tookMs;
    this.sample();
  }

  /** An agent has answered. Its turn kept the thread for `tookMs`. */
  answered(agent: number, tookMs: number): void {
    const turns = this.#turns;
    turns.agents++;
    turns.expectedMs += this.expectedMs(agent);
    turns.tookMs += tookMs;
    this.sample();
  }

  /** Call it whenever the thread works for the operation. */
  sample(): void {
    if (this.#thread.nowMs - this.#atMs < SAMPLE_MS) return;
    const processorMs = this.#processorMs;
    const timedMs = this.#timedMs;
    this.#read();
    const turnsMs = this.#timedMs - timedMs;
    this.#timedSumMs += turnsMs;
    this.#processorSumMs += Math.min(this.#processorMs - processorMs, turnsMs + MAX_UNTIMED_MS);
  }

  #read(): void {
    this.#atMs = this.#thread.nowMs;
    this.#timedMs = this.#times.totalMs + this.#planning.tookMs;
    this.#processorMs = this.#thread.ports.processorMs?.() ?? this.#timedMs;
  }

  /** Updates the estimates of a part's agents from the answers so far, also if the rest have missed T. */
  learn(part: SectorOperation): void {
    const planning = this.#planning;
    const turns = this.#turns;
    if (turns.tookMs < SAMPLE_MS && 2 * turns.agents < planning.agents) return;
    const share =
      this.#timedSumMs > 0
        ? Math.min(MAX_PROCESSOR_SHARE, this.#processorSumMs / this.#timedSumMs)
        : 1;
    const turnsMs = share * turns.tookMs;
    const mostRatio = Math.max(1, (MAX_EXTRAPOLATION * turnsMs) / planning.expectedMs);
    const turnsRatio = Math.min(mostRatio, turnsMs / turns.expectedMs);
    const ratio = turnsRatio + (share * planning.tookMs) / planning.expectedMs;
    // The fixed costs of a small operation would be taken for those of its agents.
    if (!(Math.max(1, ratio) * planning.expectedMs >= SAMPLE_MS)) return;
    const { workMs } = this.#thread.view;
    for (let bit = part.nextBit(0); bit < part.agents; bit = part.nextBit(bit + 1)) {
      const agent = part.firstAgent + bit;
      workMs[agent] = workAfter(workMs[agent], this.#firstMs, ratio);
    }
  }
}
