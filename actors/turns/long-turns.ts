import type { Hooks } from "../hooks.ts";
import type { ThreadContext } from "../thread/context.ts";

/** A turn that is expected to take longer than this lets the disk catch up first, ms. */
const WAITS_FROM_MS = 16;
/** That wait takes at most this share of the turn's time. */
const WAIT_SHARE = 1 / 8;

/**
 * Lets the answers of finished turns leave before a long turn begins. They wait for a commit and for the disk, and this
 * thread has to pass them on after both.
 */
export class LongTurns {
  readonly #thread: ThreadContext;
  readonly #hooks: Pick<Hooks, "cycle" | "journal">;
  /** A wait for the disk has ended, and no long turn has begun since. */
  #hasWaited = false;

  constructor(thread: ThreadContext, hooks: Pick<Hooks, "cycle" | "journal">) {
    this.#thread = thread;
    this.#hooks = hooks;
  }

  /**
   * Whether the agent that the run queue offers may begin a turn of about `turnMs`, as the first of its cycle. If not,
   * its queue is paused until it may.
   */
  mayBegin(turnMs: number): boolean {
    const { runQueue, wheel, nowMs } = this.#thread;
    const { cycle, journal } = this.#hooks;
    const mayWait = turnMs > WAITS_FROM_MS && !this.#hasWaited && journal?.isWaiting === true;
    if (!mayWait || !runQueue.pause()) {
      this.#hasWaited = false;
      if (this.#thread.dirty) cycle.commitCycle();
      return true;
    }
    let isOver = false;
    const resume = (): void => {
      if (isOver) return;
      isOver = true;
      this.#hasWaited = true;
      runQueue.resume();
    };
    journal.onDisk(resume);
    wheel.schedule(nowMs + turnMs * WAIT_SHARE, { onTimer: resume }, 0);
    return false;
  }
}
