import type { Scheduler } from "../../base/platform/scheduler.ts";
import { Fifo } from "../../mailbox/fifo.ts";

/** Maximum calls that run at once. More would only wait for the disk, and each takes several kB until it ends. */
const MAX_RUNNING = 128;
/** After this long, calls that are still running no longer count, so that slow ones keep no other waiting, ms. */
const SLOW_MS = 500;

/** Begins the calls of `mesh.add` and `mesh.remove` in their order, a limited number at a time. */
export class CallQueue {
  readonly #later: Scheduler;
  readonly #waiting = new Fifo<() => void>();
  /** The running calls that count. */
  #recent = { count: 0 };
  #cancelTimer: (() => void) | undefined;

  constructor(later: Scheduler) {
    this.#later = later;
  }

  /** Whether a call has yet to begin. */
  get hasWaiting(): boolean {
    return this.#waiting.length > 0;
  }

  /** Settles as `call` does. */
  run<T>(call: () => Promise<T>): Promise<T> {
    if (!this.hasWaiting && this.#recent.count < MAX_RUNNING) return this.#begin(call);
    this.#watchForSlow();
    return new Promise((resolve) => this.#waiting.push(() => resolve(this.#begin(call))));
  }

  async #begin<T>(call: () => Promise<T>): Promise<T> {
    const recent = this.#recent;
    recent.count++;
    try {
      return await call();
    } finally {
      recent.count--;
      // Not at once: a run of calls that throw would otherwise fill the stack.
      if (this.hasWaiting) queueMicrotask(() => this.#admit());
    }
  }

  #admit(): void {
    while (this.hasWaiting && this.#recent.count < MAX_RUNNING) this.#waiting.shift()?.();
    if (this.hasWaiting) return;
    this.#cancelTimer?.();
    this.#cancelTimer = undefined;
  }

  #watchForSlow(): void {
    this.#cancelTimer ??= this.#later(SLOW_MS, () => {
      this.#cancelTimer = undefined;
      this.#recent = { count: 0 };
      this.#watchForSlow();
      this.#admit();
    });
  }
}
