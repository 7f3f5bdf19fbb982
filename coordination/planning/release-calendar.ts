import { wholeNumber } from "../primitives/check.ts";

/**
 * Spreads a thread's scheduled sends over milliseconds. Agents of one class have nearly the same lead time, so their
 * messages would all be due at once, and the last would be late by the time needed to send them all. A message whose
 * millisecond is full is therefore sent a little earlier, making its agent READY early rather than late.
 */
const SLOTS = 8192;
const MASK = SLOTS - 1;

/** One thread's send reservations. Only times within about eight seconds of each other are tracked separately. */
export class ReleaseCalendar {
  readonly #taken = new Uint16Array(SLOTS);
  /** The millisecond that each slot currently represents. */
  readonly #slotTimesMs = new Float64Array(SLOTS);
  readonly #perMs: number;

  /** `perMs` is how many messages the thread can comfortably send per millisecond, 1–65,535. */
  constructor(perMs: number) {
    this.#perMs = wholeNumber("perMs", perMs, 1, 65_535);
  }

  /**
   * Reserves and returns the latest time from `nowMs` to `dueMs` that has capacity. Returns `dueMs` itself if its own
   * millisecond has capacity, and `otherwiseMs` if none has. A `slowdown` above 1 divides the capacity.
   */
  reserve(dueMs: number, nowMs: number, otherwiseMs: number = dueMs, slowdown: number = 1): number {
    const perMs = Math.ceil(this.#perMs / slowdown);
    const due = Math.floor(dueMs);
    const first = Math.max(Math.floor(nowMs), due - SLOTS + 1);
    for (let ms = due; ms >= first; ms--) {
      const slot = ms & MASK;
      if (this.#slotTimesMs[slot] !== ms) {
        this.#slotTimesMs[slot] = ms;
        this.#taken[slot] = 0;
      }
      if (this.#taken[slot] >= perMs) continue;
      this.#taken[slot]++;
      // Stagger the sends within their millisecond.
      return ms === due ? dueMs : ms + this.#taken[slot] / (perMs + 1);
    }
    return otherwiseMs;
  }
}
