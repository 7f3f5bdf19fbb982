import type { ThreadContext } from "../../actors/thread/context.ts";
import type { TimerTarget } from "../../actors/thread/timer-wheel.ts";

/** Where in its period a checkpoint is, as a share. An odd one keeps it away from a T that is a round time. */
const PHASE = 0.37;
/** The time that all threads get to write their states before the sync: a share of the period, and at most, ms. */
const GATHER_SHARE = 0.05;
const MAX_GATHER_MS = 100;
/** Delay before a checkpoint that has to wait is retried, ms. */
const RETRY_MS = 5;

/** The two steps of a thread's checkpoint. */
export interface CheckpointSteps {
  /** Has the open cycle flush the thread; false if it is too early for that. */
  flush(): boolean;
  /** Has the ring written to the disk, unless it is empty. */
  requestWrite(): void;
}

/** Times a thread's checkpoints. They are at the same times of the mesh clock on all threads, which then share a sync. */
export class CheckpointSchedule {
  readonly #thread: ThreadContext;
  readonly #periodMs: number;
  readonly #steps: CheckpointSteps;
  #isArmed = false;
  readonly #onCheckpoint: TimerTarget = { onTimer: () => this.#checkpoint() };
  readonly #onGathered: TimerTarget = { onTimer: () => this.#steps.requestWrite() };

  constructor(thread: ThreadContext, periodMs: number, steps: CheckpointSteps) {
    this.#thread = thread;
    this.#periodMs = periodMs;
    this.#steps = steps;
  }

  /** Makes the next checkpoint take place. An idle thread has none. */
  arm(): void {
    if (this.#isArmed) return;
    this.#isArmed = true;
    const { wheel, nowMs } = this.#thread;
    const period = Math.floor(nowMs / this.#periodMs - PHASE) + 1;
    wheel.schedule((period + PHASE) * this.#periodMs, this.#onCheckpoint, 0);
  }

  #checkpoint(): void {
    const { wheel, nowMs } = this.#thread;
    if (this.#steps.flush()) {
      this.#isArmed = false;
      const gatherMs = Math.min(MAX_GATHER_MS, GATHER_SHARE * this.#periodMs);
      wheel.schedule(nowMs + gatherMs, this.#onGathered, 0);
    } else {
      this.#steps.requestWrite();
      wheel.schedule(nowMs + RETRY_MS, this.#onCheckpoint, 0);
    }
  }
}
