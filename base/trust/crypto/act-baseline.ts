const MINUTE_MS = 60_000;
const DAY_MS = 86_400_000;
/** Days that a baseline covers. */
const BASELINE_DAYS = 30;
/** Slots: the baseline's days plus today. */
const PLACES = BASELINE_DAYS + 1;

/** A baseline in stored form: the last day with data, and the counts for each of 31 days. */
export interface KeptBaseline {
  /** Days since 1970. */
  readonly day: number;
  /** Actions per day; `minutes` counts the minutes with any action. Both are indexed by day number modulo 31. */
  readonly acts: readonly number[];
  readonly minutes: readonly number[];
}

/**
 * An operator's usual rate: actions per active minute over the 30 days before today. Today is excluded so that an
 * ongoing burst does not raise the baseline.
 */
export class ActBaseline {
  readonly #acts: Float64Array;
  readonly #minutes: Float64Array;
  #day: number;
  #minute = -1;

  /** Resumes from a stored baseline; an invalid one is ignored. */
  constructor(kept?: KeptBaseline) {
    const isOne = isBaseline(kept);
    this.#acts = Float64Array.from(isOne ? kept.acts : new Float64Array(PLACES));
    this.#minutes = Float64Array.from(isOne ? kept.minutes : new Float64Array(PLACES));
    this.#day = isOne ? kept.day : -1;
  }

  note(nowMs: number): void {
    this.#turn(nowMs);
    const at = this.#day % PLACES;
    const minute = Math.floor(nowMs / MINUTE_MS);
    if (minute > this.#minute) this.#minutes[at]++;
    this.#minute = Math.max(this.#minute, minute);
    this.#acts[at]++;
  }

  /** Actions per active minute, excluding today; 0 if there were none. */
  actionsPerMinute(nowMs: number): number {
    this.#turn(nowMs);
    const today = this.#day % PLACES;
    const before = (values: Float64Array): number =>
      values.reduce((sum, each) => sum + each, 0) - values[today];
    const minutes = before(this.#minutes);
    return minutes === 0 ? 0 : before(this.#acts) / minutes;
  }

  get kept(): KeptBaseline {
    return { day: this.#day, acts: [...this.#acts], minutes: [...this.#minutes] };
  }

  #turn(nowMs: number): void {
    const day = Math.floor(nowMs / DAY_MS);
    if (this.#day >= 0)
      for (let each = Math.max(this.#day + 1, day - BASELINE_DAYS); each <= day; each++)
        this.#acts[each % PLACES] = this.#minutes[each % PLACES] = 0;
    this.#day = Math.max(this.#day, day);
  }
}

function isBaseline(kept: KeptBaseline | undefined): kept is KeptBaseline {
  const { day, acts, minutes } = kept ?? {};
  const areCounts = (values: unknown): boolean =>
    Array.isArray(values) &&
    values.length === PLACES &&
    values.every((value) => Number.isSafeInteger(value) && value >= 0);
  return Number.isSafeInteger(day) && areCounts(acts) && areCounts(minutes);
}
