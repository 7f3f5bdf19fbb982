import type { ThreadContext } from "../thread/context.ts";

/** The first rehearsal is at most this long before T, and the last at least that long, ms. */
const EARLIEST_MS = 2000;
const LATEST_MS = 30;
/** The pause after a rehearsal, in which V8 compiles on its own threads, ms. */
const PAUSE_MS = 4;
/** The longest rehearsal, ms, and its most as a share of the time until T. */
const LONGEST_MS = 8;
const MAX_SHARE = 1 / 10;
/** The most rehearsals for a thread's first T, and for a later one, when most of the code is still compiled. */
const FIRST_REHEARSALS = 64;
const LATER_REHEARSALS = 12;
/** For this long after a T with rehearsals, the compiled code is taken to be there, ms. */
const WARM_MS = 5000;

/** Rehearses until `untilMs` of the mesh clock. False if there is nothing to rehearse for any more. */
export type Play = (untilMs: number) => boolean;

/** Has a thread rehearse before a T, at moments when it has nothing else to do. */
export class RehearsalSchedule {
  readonly #thread: ThreadContext;
  readonly #nextTMs: () => number;
  /** The T of the latest rehearsals, ms of the mesh clock. */
  #rehearsedMs = Number.NEGATIVE_INFINITY;

  /** `nextTMs` gives the earliest time at which acts or effects of any operation are due, ms of the mesh clock. */
  constructor(thread: ThreadContext, nextTMs: () => number) {
    this.#thread = thread;
    this.#nextTMs = nextTMs;
  }

  /** Schedules the rehearsals for `atMs`, none of them before `fromMs`. Both are ms of the mesh clock. */
  before(atMs: number, fromMs: number, play: Play): void {
    if (Math.abs(atMs - this.#rehearsedMs) < WARM_MS) return;
    let left = Number.isFinite(this.#rehearsedMs) ? LATER_REHEARSALS : FIRST_REHEARSALS;
    this.#rehearsedMs = atMs;
    const thread = this.#thread;
    const onTimer = (): void => {
      const untilTMs = atMs - thread.refreshClock();
      if (untilTMs < LATEST_MS) return;
      const { canRun } = thread.runQueue;
      if (canRun || this.#nextTMs() - thread.nowMs < LATEST_MS) {
        thread.wheel.schedule(thread.nowMs + (canRun ? 1 : PAUSE_MS), { onTimer }, 0);
        return;
      }
      const goesOn = play(thread.nowMs + Math.min(LONGEST_MS, untilTMs * MAX_SHARE));
      if (goesOn && --left > 0)
        thread.wheel.schedule(thread.refreshClock() + PAUSE_MS, { onTimer }, 0);
    };
    thread.wheel.schedule(Math.max(fromMs, atMs - EARLIEST_MS), { onTimer }, 0);
  }
}
