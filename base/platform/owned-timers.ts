import type { Scheduler } from "./scheduler.ts";

/** Timers that end together, so that none keeps the process alive after a stop. */
export class OwnedTimers {
  isClosed = false;
  readonly #later: Scheduler;
  readonly #cancels = new Set<() => void>();

  constructor(later: Scheduler) {
    this.#later = later;
  }

  /** Schedules nothing after {@link close}. */
  readonly later: Scheduler = (delayMs, act) => {
    if (this.isClosed) return () => {};
    const cancelTimer = this.#later(delayMs, () => {
      this.#cancels.delete(cancelTimer);
      act();
    });
    this.#cancels.add(cancelTimer);
    return () => {
      this.#cancels.delete(cancelTimer);
      cancelTimer();
    };
  };

  close(): void {
    this.isClosed = true;
    for (const cancel of this.#cancels) cancel();
    this.#cancels.clear();
  }
}
