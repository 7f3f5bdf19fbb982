/**
 * Spreads a thread's scheduled sends over the time before T. Agents of one class have nearly the same lead time, so their
 * messages would all be due at once, and the last would be late by the time needed for all the others. A message whose
 * time is taken is therefore sent earlier, making its agent READY early rather than late.
 */

/** The sends that were moved into one slot leave together, so the thread wakes once for them, ms. */
const SLOT_MS = 2;
const SLOTS = 16_384;
const MASK = SLOTS - 1;

/** One thread's reserved time. Only times within about half a minute of each other are tracked separately. */
export class ReleaseCalendar {
  /** The number of the slot that each place currently represents. */
  readonly #slots = new Float64Array(SLOTS);
  readonly #freeMs = new Float32Array(SLOTS);
  /** For a full slot: how many slots from it backwards are known to be full. */
  readonly #fullRun = new Int32Array(SLOTS);

  /**
   * Reserves `workMs` for a send, and returns its time: `dueMs` if the thread is free then, and otherwise the latest
   * earlier time. Returns `otherwiseMs` if the thread has no time from `nowMs` on.
   */
  reserve(dueMs: number, workMs: number, nowMs: number, otherwiseMs: number): number {
    // The work begins when it is due, and takes its slots from its end backwards.
    const last = Math.floor((dueMs + Math.max(0, workMs - SLOT_MS)) / SLOT_MS);
    const first = Math.max(Math.floor(nowMs / SLOT_MS), last - SLOTS + 1);
    let slot = last + 1;
    for (let leftMs = workMs; leftMs > 0;) {
      const adjacent = slot - 1;
      slot = this.#latestFree(adjacent, first);
      if (slot < first) return otherwiseMs;
      // A turn cannot be split around the work of others.
      if (slot !== adjacent) leftMs = workMs;
      const freeMs = this.#freeMs[slot & MASK];
      this.#freeMs[slot & MASK] = freeMs - leftMs;
      leftMs -= freeMs;
    }
    return (slot + 1) * SLOT_MS > dueMs ? dueMs : slot * SLOT_MS;
  }

  /** The latest slot up to `from` that has time left; less than `first` if there is none. */
  #latestFree(from: number, first: number): number {
    let slot = from;
    while (slot >= first && this.#isFull(slot)) {
      const next = slot - this.#fullRun[slot & MASK];
      // Lengthen the step, or each of thousands of sends would pass all full slots.
      if (next >= first && this.#isFull(next))
        this.#fullRun[slot & MASK] += this.#fullRun[next & MASK];
      slot = next;
    }
    return slot;
  }

  #isFull(slot: number): boolean {
    const place = slot & MASK;
    if (this.#slots[place] !== slot || this.#fullRun[place] === 0) {
      this.#slots[place] = slot;
      this.#freeMs[place] = SLOT_MS;
      this.#fullRun[place] = 1;
    }
    return this.#freeMs[place] <= 0;
  }
}
