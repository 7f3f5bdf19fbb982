/** Per-period values for the most recent minutes, hours or days. */
import { instant, wholeNumber } from "./check.ts";

/** A ring of equal periods, aligned to the epoch. A new period replaces the oldest. */
export class TimeSlots<T> {
  readonly #spanMs: number;
  readonly #create: () => T;
  readonly #slots: ({ number: number; value: T } | undefined)[];

  /** RangeError unless `spanMs` and `capacity` are whole numbers from 1. */
  constructor(spanMs: number, capacity: number, create: () => T) {
    this.#spanMs = wholeNumber("spanMs", spanMs, 1, Number.MAX_SAFE_INTEGER);
    this.#slots = new Array(wholeNumber("capacity", capacity, 1, 100_000)).fill(undefined);
    this.#create = create;
  }

  /**
   * The value of the period that contains `timeMs`; undefined if a later period has replaced it. Throws RangeError for
   * an invalid time.
   */
  at(timeMs: number): T | undefined {
    const number = Math.floor(instant("timeMs", timeMs) / this.#spanMs);
    const place = number % this.#slots.length;
    const slot = this.#slots[place];
    if (slot !== undefined && slot.number >= number)
      return slot.number === number ? slot.value : undefined;
    const value = this.#create();
    this.#slots[place] = { number, value };
    return value;
  }

  /** The periods up to `nowMs` that have a value, oldest first; at most `capacity`. */
  until(nowMs: number): { readonly fromMs: number; readonly value: T }[] {
    const last = Math.floor(nowMs / this.#spanMs);
    const first = last - this.#slots.length + 1;
    return this.#slots
      .filter((slot) => slot !== undefined)
      .filter(({ number }) => number >= first && number <= last)
      .sort((left, right) => left.number - right.number)
      .map(({ number, value }) => ({ fromMs: number * this.#spanMs, value }));
  }
}
