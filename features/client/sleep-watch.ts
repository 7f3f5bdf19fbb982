import type { Cancel, Timing } from "./timers.ts";

/** A smaller difference between the two clocks may be their drift, or the coarse timers of a browser, ms. */
const MIN_SLEEP_MS = 125;
/** How often the clocks are compared while a message waits, ms. */
const POLL_MS = 500;

/**
 * Notices when the wall clock jumps ahead of the monotonic one. Either the device has slept, which makes every time that
 * it has from the mesh late by that much, or its wall clock was set, which changes nothing. Only the mesh can tell.
 */
export class SleepWatch {
  readonly #timing: Timing;
  readonly #onJump: () => void;
  #offsetMs = 0;
  #totalMs = 0;
  #waits = 0;
  #cancelPoll: Cancel | undefined;

  constructor(timing: Timing, onJump: () => void) {
    this.#timing = timing;
    this.#onJump = onJump;
    this.#offsetMs = timing.clock.wallOffsetMs?.() ?? 0;
  }

  /** Compares the clocks, and returns how long the device may have slept in all, ms. */
  check(): number {
    const lastMs = this.#offsetMs;
    this.#offsetMs = this.#timing.clock.wallOffsetMs?.() ?? 0;
    if (this.#offsetMs - lastMs >= MIN_SLEEP_MS) {
      this.#totalMs += this.#offsetMs - lastMs;
      this.#onJump();
    }
    return this.#totalMs;
  }

  /** Checks regularly, until the returned function is called. Call that once. */
  poll(): Cancel {
    if (this.#waits++ === 0) this.#schedule();
    return () => {
      if (--this.#waits === 0) this.#cancelPoll?.();
    };
  }

  #schedule(): void {
    this.#cancelPoll = this.#timing.after(POLL_MS, () => {
      this.#schedule();
      this.check();
    });
  }
}
