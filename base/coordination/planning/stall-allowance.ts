/**
 * The time that a thread adds to every lead time for its own stalls: garbage collection, other processes, bursts. A
 * stall makes all the thread's agents late together, and if each agent learned it, each would be early from then on. So
 * it is learned per thread from the share of an operation's agents that were late, and adjusted until that share
 * matches the target on average (conformal control, as for each agent's margin).
 */

/** Increase after an operation in which every agent was late, ms. */
const STEP_MS = 20;
/** Cap, ms. A longer delay means that the thread is overloaded, which sending earlier does not fix. */
const MAX_MS = 50;

/** The allowance of one thread. */
export class StallAllowance {
  /** −0 is a double to V8, which would otherwise discard the planner's optimized code at the first fraction. */
  #ms = -0;

  /** The time to add to lead times, ms. */
  get ms(): number {
    return this.#ms;
  }

  /**
   * Learns from an operation in which `late` of `all` agents were not READY by T. `quota` is the share allowed to be
   * late. `part` is the share of the thread's agents that took part, 0 to 1.
   */
  observe(late: number, all: number, quota: number, part: number): void {
    if (!(all > 0)) return;
    const moved = this.#ms + STEP_MS * part * (late / all - quota);
    this.#ms = Math.min(MAX_MS, Math.max(0, moved));
  }
}
