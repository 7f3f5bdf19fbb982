/** Walks along the times of a schedule. All times are ms since the epoch. */

import type { StoredTime } from "./agenda-record.ts";

/** A leap ends at least this many occurrences before its target. */
const KEPT_TIMES = 102;
const FIRST_LEAP_MS = 1000 * KEPT_TIMES;

/** The times of one release's schedule. */
export interface Times {
  /** The first T after a date; undefined if none is known. May throw. */
  nextMs(afterMs: number): number | undefined;
  /** How many times a walk visits before it leaps. It keeps a start after a long downtime brief. */
  readonly maxSteps: number;
}

/** A date from `fromMs` on, from which a walk still meets the latest hundred times before `toMs`. Throws what `nextMs` throws. */
export function leapTowards(times: Times, fromMs: number, toMs: number): number {
  for (let startMs = toMs - FIRST_LEAP_MS; startMs > fromMs; startMs -= toMs - startMs) {
    let dateMs: number | undefined = startMs;
    for (let n = 0; n < KEPT_TIMES && dateMs !== undefined && dateMs <= toMs; n++)
      dateMs = times.nextMs(dateMs);
    if (dateMs !== undefined && dateMs <= toMs) return startMs;
  }
  return fromMs;
}

/**
 * The twin of a stored T: the time nearest to it, counted on from `afterMs`, if that is less than half the stored gap away. Of two, it
 * is the earlier. Throws what `nextMs` throws.
 */
export function twinOf(times: Times, afterMs: number, stored: StoredTime): number | undefined {
  let beforeMs = Number.NEGATIVE_INFINITY;
  let dateMs = times.nextMs(afterMs);
  for (let step = 1; dateMs !== undefined && dateMs < stored.dateMs; step++) {
    beforeMs = dateMs;
    dateMs = times.nextMs(
      step === times.maxSteps ? leapTowards(times, dateMs, stored.dateMs) : dateMs,
    );
  }
  const distanceOf = (ms: number): number => Math.abs(ms - stored.dateMs);
  const nearestMs =
    dateMs === undefined || distanceOf(beforeMs) <= distanceOf(dateMs) ? beforeMs : dateMs;
  return nearestMs === stored.dateMs || distanceOf(nearestMs) < stored.gapMs / 2
    ? nearestMs
    : undefined;
}

/** The times that lie ahead of a schedule. Each is asked for once, because an `at` may give another answer the next time. */
export class UpcomingTimes {
  readonly #times: Times;
  #afterMs: number;
  #dates: number[];

  /** `times.nextMs` must not throw. `firstMs` is the T after `afterMs`, if that is known. */
  constructor(times: Times, afterMs: number, firstMs: number | undefined) {
    this.#times = times;
    this.#afterMs = afterMs;
    this.#dates = firstMs === undefined ? [] : [firstMs];
  }

  /** The time that has `index` others ahead of it; undefined if it is not known now. */
  at(index: number): number | undefined {
    const dates = this.#dates;
    while (dates.length <= index) {
      const dateMs = this.#times.nextMs(dates.at(-1) ?? this.#afterMs);
      if (dateMs === undefined) return undefined;
      dates.push(dateMs);
    }
    return dates[index];
  }

  /** Removes the first time, which {@link at} has returned. */
  shift(): void {
    this.#afterMs = this.#dates.shift() as number;
  }

  /** Leaves out all but about the latest hundred of the times before `nowMs`. False if there are no more than that. */
  leap(nowMs: number): boolean {
    const fromMs = this.#dates.at(-1) ?? this.#afterMs;
    const startMs = leapTowards(this.#times, fromMs, nowMs);
    if (startMs === fromMs) return false;
    this.#afterMs = startMs;
    this.#dates = [];
    return true;
  }
}
