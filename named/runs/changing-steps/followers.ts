import type { Scheduler } from "../../../platform/scheduler.ts";

/** The replays inside a history's steps that wait for its next outcome. */
export class Followers {
  readonly #later: Scheduler;
  readonly #waiting = new Map<object, () => void>();
  #cancelTimer: (() => void) | undefined;
  #hasTimedOut = false;

  constructor(later: Scheduler) {
    this.#later = later;
  }

  /**
   * Calls `onWake` at the next outcome, or after `timeoutMs`. Returns false once that has passed without one, because a
   * step that waits may hold a lock which an earlier step needs.
   */
  add(follower: object, timeoutMs: number, onWake: () => void): boolean {
    if (this.#hasTimedOut) return false;
    this.#waiting.set(follower, onWake);
    this.#cancelTimer ??= this.#later(timeoutMs, () => {
      this.#hasTimedOut = true;
      this.wake();
    });
    return true;
  }

  wake(): void {
    this.#cancelTimer?.();
    this.#cancelTimer = undefined;
    for (const onWake of this.#waiting.values()) onWake();
    this.#waiting.clear();
  }
}
