import { JOURNAL_TRIAL_UNTIL } from "../../mailbox/layout.ts";

const FREE = 0;

/**
 * Lets one suspected message in the whole process have its turn: see `attempt-file.ts`. The lock expires, because its holder may
 * die, or wait for a message that the lock holds back. All times are ms of the mesh clock.
 */
export class TrialLock {
  readonly #control: Int32Array;
  /** The value that this thread has stored last. */
  #own = FREE;

  constructor(control: Int32Array) {
    this.#control = control;
  }

  /** Whether any thread has the lock. */
  isTaken(nowMs: number): boolean {
    const until = Atomics.load(this.#control, JOURNAL_TRIAL_UNTIL);
    if (until === FREE) return false;
    if (((until - nowMs) | 0) > 0) return true;
    // The word wraps, so an expired value must not stay.
    return Atomics.compareExchange(this.#control, JOURNAL_TRIAL_UNTIL, until, FREE) !== until;
  }

  /** Takes the free lock, or changes the expiry of this thread's. False if another thread has it. */
  hold(untilMs: number): boolean {
    const until = untilMs | 0 || 1;
    const isHeld = this.#swap(this.#own, until) || this.#swap(FREE, until);
    this.#own = isHeld ? until : FREE;
    return isHeld;
  }

  /** Does nothing unless this thread has the lock. */
  release(): void {
    this.#swap(this.#own, FREE);
    this.#own = FREE;
  }

  #swap(from: number, to: number): boolean {
    return Atomics.compareExchange(this.#control, JOURNAL_TRIAL_UNTIL, from, to) === from;
  }
}
