/**
 * The writer can write only while no worker's flush is incomplete, and among many busy workers that moment never comes by
 * chance. So it raises a barrier when a write is due, and stored agents begin no turns until it has taken its entries.
 * The workers then run out of changes: each flushes at most those of the turns that had begun.
 */

import type { ThreadContext } from "../../actors/thread/context.ts";
import type { TimerTarget } from "../../actors/thread/timer-wheel.ts";
import { JOURNAL_BARRIER } from "../../mailbox/layout.ts";

const LOWERED = 0;
/** The values of a raised barrier count up to this, and then begin again. */
const LAST_VALUE = 2 ** 30;

/** A worker ignores the barrier once the writer has made no progress for this long, ms: another worker hangs or is dead. */
export const MAX_BARRIER_STALL_MS = 1_000;

/** The writer's side of the barrier. */
export class FlushBarrier {
  readonly #control: Int32Array;
  #lastValue = LOWERED;

  constructor(control: Int32Array) {
    this.#control = control;
  }

  get isRaised(): boolean {
    return Atomics.load(this.#control, JOURNAL_BARRIER) !== LOWERED;
  }

  /** Raises the barrier. If it is raised already, this shows that the flush for which the writer waits has advanced. */
  raise(): void {
    this.#lastValue = (this.#lastValue % LAST_VALUE) + 1;
    Atomics.store(this.#control, JOURNAL_BARRIER, this.#lastValue);
  }

  /** True if it was raised, in which case the caller must wake the workers that wait. */
  lower(): boolean {
    return Atomics.exchange(this.#control, JOURNAL_BARRIER, LOWERED) !== LOWERED;
  }
}

/** A worker's side of the barrier. */
export class BarrierWatch {
  /** Whether stored agents have to wait, as of the last {@link poll}. */
  isBlocking = false;
  readonly #thread: ThreadContext;
  readonly #control: Int32Array;
  #seen = LOWERED;
  /** When the value in `#seen` stops blocking, ms of the mesh clock. */
  #untilMs = 0;
  #hasTimer = false;
  /** It only has to start a cycle, which polls the barrier. */
  readonly #timer: TimerTarget = {
    onTimer: () => {
      this.#hasTimer = false;
    },
  };

  constructor(thread: ThreadContext, control: Int32Array) {
    this.#thread = thread;
    this.#control = control;
  }

  /** True if the writer has lowered a barrier that is still blocking here. */
  get hasFallen(): boolean {
    return this.isBlocking && Atomics.load(this.#control, JOURNAL_BARRIER) === LOWERED;
  }

  /** Updates {@link isBlocking}. */
  poll(): void {
    const value = Atomics.load(this.#control, JOURNAL_BARRIER);
    this.isBlocking = value !== LOWERED && this.#isAdvancing(value);
  }

  #isAdvancing(value: number): boolean {
    const nowMs = this.#thread.refreshClock();
    if (value !== this.#seen) this.#untilMs = nowMs + MAX_BARRIER_STALL_MS;
    this.#seen = value;
    if (nowMs >= this.#untilMs) return false;
    if (!this.#hasTimer) this.#thread.wheel.schedule(this.#untilMs, this.#timer, 0);
    this.#hasTimer = true;
    return true;
  }
}
