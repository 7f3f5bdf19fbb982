/**
 * Sends a thread's first large operations early. Until V8 has compiled the runtime together with the agents' own code,
 * and has grown the heap, the thread needs several times as long for each agent. Most sends are due just before T, so
 * they would queue up past it. Agents that hold only wait longer if they are sent to early.
 */

/**
 * Share of the time until a send by which it is brought forward at first. The earliest T leaves a cold thread no time
 * to idle. It is below 1 so that slow agents are still sent to first.
 */
const FIRST_SHARE = 0.9;
/** The share halves with each operation on all of the thread's agents. Below this, after three, the thread is warm. */
const MIN_SHARE = 0.2;

/** The cold start of one thread. */
export class ColdStart {
  #share = FIRST_SHARE;
  #distorted = Number.NaN;

  /** How much earlier to make a send of `operation` that is due in `dueInMs`, ms. 0 unless it `isLarge`. */
  earlierMs(operation: number, dueInMs: number, isLarge: boolean): number {
    // No early return: the JIT warm-up must run every line.
    const applies = this.#share < MIN_SHARE || !isLarge ? 0 : 1;
    const earlierMs = applies * this.#share * Math.max(0, dueInMs);
    this.#distorted = earlierMs > 0 ? operation : this.#distorted;
    return earlierMs;
  }

  /** Whether the delays of an operation say more about the cold thread than about its agents. */
  distorts(operation: number): boolean {
    return operation === this.#distorted;
  }

  /** Notes that the share `part` of the thread's agents, 0 to 1, has finished a timed operation. */
  finished(part: number): void {
    this.#share *= 0.5 ** part;
  }
}
