/**
 * Statistics on operations, arrivals, conflicts, availability and recoveries: over the mesh's lifetime, per operation,
 * per hour, day and month. The caller supplies all times; this module reads no clock.
 */
import { evictOldest, getOrCreate } from "../primitives/bounded-map.ts";
import { duration, instant, share, wholeNumber } from "../primitives/check.ts";
import { Histogram } from "../primitives/histogram.ts";
import { TimeSlots } from "../primitives/time-slots.ts";
import { AVAILABLE_SHARE, RECOVERY_SCOPES, type RecoveryScope } from "./kpi.ts";
import {
  type BreakerPeriod,
  breakersOfLastDay,
  DAY_MS,
  type HistorySpan,
  HOUR_MS,
  MAX_BREAKER_PERIODS,
  MINUTE_MS,
  monthOf,
  type PeriodKpis,
  periodKpis,
  startOfMonth,
} from "./kpi-history.ts";
import { KpiPeriod, type KpiSet, type LastHourKpis, type RecoveryTimes } from "./kpi-period.ts";
import type { KpiChanges } from "./kpi-shares.ts";
import { checkRecord, type OperationKind, type OperationRecord } from "./operation-record.ts";

export type { BreakerPeriod, PeriodKpis };

/** Minutes, hours, days and months that are kept. */
export const MINUTES = 60;
export const HOURS = 48;
export const DAYS = 90;
export const MONTHS = 13;

/** What has been counted in one hour since the last save. */
export interface UnsavedHour {
  /** The hour's start, ms since the epoch. */
  readonly fromMs: number;
  readonly period: KpiPeriod;
  readonly breakers: BreakerPeriod[];
}

/** The indicators of one operation. */
export interface OperationKpis extends KpiSet {
  readonly kind: OperationKind;
  /** Ms since the epoch. */
  readonly endedMs: number;
  readonly elapsedMs: number;
  readonly addressed: number;
}

/** The indicators since the mesh began, and their history. With a data directory, the history covers earlier runs. */
export interface Kpis extends KpiSet {
  readonly recoveries: Readonly<Record<RecoveryScope, RecoveryTimes>>;
  /** The last 60 minutes, including the current one. */
  readonly lastHour: LastHourKpis;
  /** The last operations, newest first; bounded. */
  readonly operations: readonly OperationKpis[];
  /** The last 48 hours in which anything was measured, oldest first. */
  readonly hourly: readonly PeriodKpis[];
  /** The last 90 days in which anything was measured, oldest first. */
  readonly daily: readonly PeriodKpis[];
  /** The last 13 months in which anything was measured, oldest first. */
  readonly monthly?: readonly PeriodKpis[];
  /** The open periods of the circuit breakers that closed in the last day, oldest first; at most 100. */
  readonly breakers?: readonly BreakerPeriod[];
}

/** A cumulative histogram of |READY − T| over agents. */
export interface ArrivalErrorCounts {
  readonly count: number;
  readonly sumMs: number;
  /** The number of errors below each bound. */
  readonly below: readonly number[];
}

/** Limits of a {@link KpiStats}. */
export interface KpiStatsOptions {
  /** Recent operations listed individually, 0–10,000. Default 100. */
  readonly operations?: number;
  /**
   * How long an availability sample stays valid, ms. Any further gap counts as unmeasured, for example while the
   * process slept. Default 60,000.
   */
  readonly sampleHoldsMs?: number;
  /** The wall clock minus the caller's clock at this moment, ms. Periods follow the wall clock. Default 0. */
  readonly wallOffsetMs?: () => number;
}

/** Stores the indicators in bounded memory: about 20 kB for each minute, hour and day that has cascades. */
export class KpiStats {
  readonly #overall = new KpiPeriod();
  readonly #minutes = new TimeSlots(MINUTE_MS, MINUTES, () => new KpiPeriod());
  readonly #hours = new TimeSlots(HOUR_MS, HOURS, () => new KpiPeriod());
  readonly #days = new TimeSlots(DAY_MS, DAYS, () => new KpiPeriod());
  /** By the number of the month. */
  readonly #months = new TimeSlots(1, MONTHS, () => new KpiPeriod());
  /** By start. Undefined unless the history is stored. */
  #unsaved: Map<number, UnsavedHour> | undefined;
  #breakers: BreakerPeriod[] = [];
  #breakersVersion = 0;
  readonly #wallOffsetMs: () => number;
  readonly #operations: (OperationKpis & { readonly version: number })[] = [];
  readonly #maxOperations: number;
  readonly #sampleHoldsMs: number;
  readonly #scratch = new Histogram();
  #sampledMs = Number.NaN;
  #wasAvailable = false;
  /** Increases with each change. */
  #version = 0;

  constructor(options: KpiStatsOptions = {}) {
    this.#maxOperations = wholeNumber("operations", options.operations ?? 100, 0, 10_000);
    this.#sampleHoldsMs = wholeNumber("sampleHoldsMs", options.sampleHoldsMs ?? 60_000, 1, DAY_MS);
    this.#wallOffsetMs = options.wallOffsetMs ?? (() => 0);
  }

  /**
   * Counts a finished operation. `arrivalErrors` holds READY − T of each agent in ms (the sign is ignored), or NaN for
   * an agent that was never READY. Throws RangeError, and counts nothing, if any value is invalid.
   */
  addOperation(record: OperationRecord, arrivalErrors: ArrayLike<number> = []): void {
    checkRecord(record);
    const endedMs = this.#dateOf(record.endedMs);
    const errors = this.#scratch;
    errors.clear();
    for (let i = 0; i < arrivalErrors.length; i++) {
      if (!Number.isNaN(arrivalErrors[i])) errors.add(Math.abs(arrivalErrors[i]));
    }
    for (const period of this.#periodsAt(endedMs)) period.addOperation(record, errors);
    if (this.#maxOperations === 0) return;
    const own = new KpiPeriod();
    own.addOperation(record, errors);
    if (this.#operations.length === this.#maxOperations) this.#operations.shift();
    const { kind, elapsedMs, addressed } = record;
    const version = this.#version;
    this.#operations.push({ kind, endedMs, elapsedMs, addressed, ...own.kpis(), version });
  }

  /**
   * Records the share of agents, 0 to 1, that are active at `nowMs`. The sample applies until the next one. A sample
   * older than the previous one is ignored.
   */
  sampleAvailability(nowMs: number, activeShare: number): void {
    share("activeShare", activeShare);
    if (instant("nowMs", nowMs) < this.#sampledMs) return;
    const offsetMs = this.#wallOffsetMs();
    const untilMs = Math.min(nowMs, this.#sampledMs + this.#sampleHoldsMs) + offsetMs;
    // Split at minute boundaries, so that no piece spans two hours or days.
    for (let fromMs = this.#sampledMs + offsetMs; fromMs < untilMs;) {
      const toMs = Math.min(untilMs, (Math.floor(fromMs / MINUTE_MS) + 1) * MINUTE_MS);
      for (const period of this.#periodsAt(fromMs))
        period.addAvailability(toMs - fromMs, this.#wasAvailable);
      fromMs = toMs;
    }
    this.#sampledMs = nowMs;
    this.#wasAvailable = activeShare >= AVAILABLE_SHARE;
  }

  /** Counts a recovery that was complete at `endedMs`, `ms` after the failure was found. */
  addRecovery(
    endedMs: number,
    recovery: { readonly scope: RecoveryScope; readonly ms: number },
  ): void {
    const { scope, ms } = recovery;
    if (!RECOVERY_SCOPES.includes(scope))
      throw new RangeError(`scope: expected one of ${RECOVERY_SCOPES.join(", ")}, got ${scope}`);
    duration("ms", ms);
    for (const period of this.#periodsAt(this.#dateOf(endedMs))) period.addRecovery(scope, ms);
  }

  /** Lists a breaker that has closed at `endedMs`, and counts its open period as a recovery of `scope`. */
  addBreakerPeriod(
    endedMs: number,
    scope: RecoveryScope,
    open: Omit<BreakerPeriod, "closedMs">,
  ): void {
    this.addRecovery(endedMs, { scope, ms: open.openMs });
    const period = { ...open, closedMs: this.#dateOf(endedMs) };
    this.#listBreakers([period]);
    const unsaved = this.#unsavedAt(period.closedMs)?.breakers;
    if (unsaved !== undefined && unsaved.push(period) > MAX_BREAKER_PERIODS) unsaved.shift();
  }

  #listBreakers(periods: readonly BreakerPeriod[]): void {
    this.#breakers = [...this.#breakers, ...periods].slice(-MAX_BREAKER_PERIODS);
    this.#breakersVersion = ++this.#version;
  }

  /** From now on, keeps what is counted for {@link takeUnsaved} too. */
  beginSaving(): void {
    this.#unsaved ??= new Map();
  }

  /** What has been counted since the last call; at most 48 hours. */
  takeUnsaved(): UnsavedHour[] {
    const hours = [...(this.#unsaved?.values() ?? [])];
    this.#unsaved?.clear();
    return hours;
  }

  /** Takes back the hours of {@link takeUnsaved} that could not be saved. */
  keepUnsaved(hours: readonly UnsavedHour[]): void {
    for (const { fromMs, period, breakers } of hours) {
      const unsaved = this.#unsavedAt(fromMs);
      unsaved?.period.add(period);
      unsaved?.breakers.unshift(...breakers);
    }
  }

  /** Adds a day of earlier runs to the history. `dayMs` and the keys of `hours` are ms since the epoch. */
  restoreDay(
    dayMs: number,
    total: KpiPeriod,
    hours: ReadonlyMap<number, KpiPeriod>,
    breakers: readonly BreakerPeriod[],
  ): void {
    const add = (into: KpiPeriod | undefined, period: KpiPeriod): void => {
      if (into === undefined) return;
      into.add(period);
      into.version = ++this.#version;
    };
    for (const [fromMs, hour] of hours) add(this.#hours.at(fromMs), hour);
    add(this.#days.at(dayMs), total);
    add(this.#months.at(monthOf(dayMs)), total);
    this.#listBreakers(breakers);
  }

  /** The number of arrivals since the mesh started that were closer to T than each of the ascending `boundsMs`. */
  arrivalErrorsBelow(boundsMs: readonly number[]): ArrivalErrorCounts {
    const errors = this.#overall.arrivalErrors ?? new Histogram();
    return { count: errors.count, sumMs: errors.sum, below: errors.countsBelow(boundsMs) };
  }

  /** All indicators as of `nowMs`. */
  kpis(nowMs: number): Kpis {
    const dateMs = this.#dateOf(nowMs);
    const history = (span: HistorySpan): PeriodKpis[] =>
      this.#history(span, dateMs).map(({ fromMs, value }) =>
        periodKpis(span, fromMs, value, dateMs),
      );
    return {
      ...this.#overall.kpis(),
      recoveries: this.#overall.recoveries(),
      lastHour: KpiPeriod.sum(this.#minutes.until(dateMs).map(({ value }) => value)).judged(),
      operations: this.#operations.toReversed().map(withoutVersion),
      hourly: history("hour"),
      daily: history("day"),
      monthly: history("month"),
      breakers: breakersOfLastDay(this.#breakers, dateMs),
    };
  }

  #history(span: HistorySpan, dateMs: number): { fromMs: number; value: KpiPeriod }[] {
    if (span !== "month") return (span === "hour" ? this.#hours : this.#days).until(dateMs);
    return this.#months
      .until(monthOf(dateMs))
      .map(({ fromMs, value }) => ({ fromMs: startOfMonth(fromMs), value }));
  }

  /** The changes since version `since` (0 for everything), oldest first, limited to `most` periods. */
  changes(since: number, nowMs: number, most: number = Number.POSITIVE_INFINITY): KpiChanges {
    const dateMs = this.#dateOf(nowMs);
    const changed = [
      { span: "all" as const, fromMs: 0, value: this.#overall },
      ...this.#minutes.until(dateMs).map((slot) => ({ span: "minute" as const, ...slot })),
      ...(["hour", "day", "month"] as const).flatMap((span) =>
        this.#history(span, dateMs).map((slot) => ({ span, ...slot })),
      ),
    ]
      .filter(({ value }) => value.version > since)
      .sort((one, other) => one.value.version - other.value.version);
    const reported = changed.slice(0, most);
    const version =
      reported.length < changed.length ? reported[most - 1].value.version : this.#version;
    return {
      spans: reported.map(({ span, fromMs, value }) => ({ span, fromMs, tally: value.toJSON() })),
      operations: this.#operations
        .filter((operation) => operation.version > since && operation.version <= version)
        .map(withoutVersion),
      ...(this.#breakersVersion > since && { breakers: this.#breakers }),
      ...(this.#unsaved !== undefined && { isStored: true }),
      dateMs,
      version,
    };
  }

  #dateOf(timeMs: number): number {
    return timeMs + this.#wallOffsetMs();
  }

  #unsavedAt(dateMs: number): UnsavedHour | undefined {
    if (this.#unsaved === undefined) return undefined;
    const fromMs = Math.floor(dateMs / HOUR_MS) * HOUR_MS;
    const hour = getOrCreate(this.#unsaved, fromMs, () => ({
      fromMs,
      period: new KpiPeriod(),
      breakers: [],
    }));
    evictOldest(this.#unsaved, HOURS);
    return hour;
  }

  /** The periods that contain this date. Marks them as changed. */
  #periodsAt(dateMs: number): KpiPeriod[] {
    const periods = [
      this.#overall,
      this.#minutes.at(dateMs),
      this.#hours.at(dateMs),
      this.#days.at(dateMs),
      this.#months.at(monthOf(dateMs)),
      this.#unsavedAt(dateMs)?.period,
    ].filter((period) => period !== undefined);
    for (const period of periods) period.version = ++this.#version;
    return periods;
  }
}

function withoutVersion({ version, ...kpis }: OperationKpis & { version: number }): OperationKpis {
  return kpis;
}
