/**
 * Statistics on operations, arrivals, conflicts, availability and recoveries: over the mesh's lifetime, per operation,
 * per hour and per day. The caller supplies all times; this module reads no clock.
 */
import { duration, instant, share, wholeNumber } from "../primitives/check.ts";
import { Histogram } from "../primitives/histogram.ts";
import { TimeSlots } from "../primitives/time-slots.ts";
import { AVAILABLE_SHARE, RECOVERY_SCOPES, type RecoveryScope } from "./kpi.ts";
import { KpiPeriod, type KpiSet, type LastHourKpis, type RecoveryTimes } from "./kpi-period.ts";
import type { KpiChanges } from "./kpi-shares.ts";
import { checkRecord, type OperationKind, type OperationRecord } from "./operation-record.ts";

const MINUTE_MS = 60_000;
const HOUR_MS = 60 * MINUTE_MS;
const DAY_MS = 24 * HOUR_MS;
/** Minutes, hours and days that are kept. */
export const MINUTES = 60;
export const HOURS = 48;
export const DAYS = 90;

/** The indicators of an hour or a day (UTC). */
export interface PeriodKpis extends KpiSet {
  /** The period's start, ms of the mesh clock. */
  readonly fromMs: number;
}

/** The indicators of one operation. */
export interface OperationKpis extends KpiSet {
  readonly kind: OperationKind;
  readonly endedMs: number;
  readonly elapsedMs: number;
  readonly addressed: number;
}

/** The indicators since the mesh began, and their history. */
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
}

/** Stores the indicators in bounded memory: about 20 kB for each minute, hour and day that has cascades. */
export class KpiStats {
  readonly #overall = new KpiPeriod();
  readonly #minutes = new TimeSlots(MINUTE_MS, MINUTES, () => new KpiPeriod());
  readonly #hours = new TimeSlots(HOUR_MS, HOURS, () => new KpiPeriod());
  readonly #days = new TimeSlots(DAY_MS, DAYS, () => new KpiPeriod());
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
  }

  /**
   * Counts a finished operation. `arrivalErrors` holds READY − T of each agent in ms (the sign is ignored), or NaN for
   * an agent that was never READY. Throws RangeError, and counts nothing, if any value is invalid.
   */
  addOperation(record: OperationRecord, arrivalErrors: ArrayLike<number> = []): void {
    checkRecord(record);
    const errors = this.#scratch;
    errors.clear();
    for (let i = 0; i < arrivalErrors.length; i++) {
      if (!Number.isNaN(arrivalErrors[i])) errors.add(Math.abs(arrivalErrors[i]));
    }
    for (const period of this.#periodsAt(record.endedMs)) period.addOperation(record, errors);
    if (this.#maxOperations === 0) return;
    const own = new KpiPeriod();
    own.addOperation(record, errors);
    if (this.#operations.length === this.#maxOperations) this.#operations.shift();
    const { kind, endedMs, elapsedMs, addressed } = record;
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
    const untilMs = Math.min(nowMs, this.#sampledMs + this.#sampleHoldsMs);
    // Split at minute boundaries, so that no piece spans two hours or days.
    for (let fromMs = this.#sampledMs; fromMs < untilMs; ) {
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
    for (const period of this.#periodsAt(endedMs)) period.addRecovery(scope, ms);
  }

  /** The number of arrivals since the mesh started that were closer to T than each of the ascending `boundsMs`. */
  arrivalErrorsBelow(boundsMs: readonly number[]): ArrivalErrorCounts {
    const errors = this.#overall.arrivalErrors ?? new Histogram();
    return { count: errors.count, sumMs: errors.sum, below: errors.countsBelow(boundsMs) };
  }

  /** All indicators as of `nowMs`. */
  kpis(nowMs: number): Kpis {
    return {
      ...this.#overall.kpis(),
      recoveries: this.#overall.recoveries(),
      lastHour: KpiPeriod.sum(this.#minutes.until(nowMs).map(({ value }) => value)).judged(),
      operations: this.#operations.toReversed().map(withoutVersion),
      hourly: this.#hours.until(nowMs).map(periodKpis),
      daily: this.#days.until(nowMs).map(periodKpis),
    };
  }

  /** The changes since version `since` (0 for everything), oldest first, limited to `most` periods. */
  changes(since: number, nowMs: number, most: number = Number.POSITIVE_INFINITY): KpiChanges {
    const changed = [
      { span: "all" as const, fromMs: 0, value: this.#overall },
      ...this.#minutes.until(nowMs).map((slot) => ({ span: "minute" as const, ...slot })),
      ...this.#hours.until(nowMs).map((slot) => ({ span: "hour" as const, ...slot })),
      ...this.#days.until(nowMs).map((slot) => ({ span: "day" as const, ...slot })),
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
      version,
    };
  }

  /** The periods that contain this time. Marks them as changed. */
  #periodsAt(timeMs: number): KpiPeriod[] {
    const periods = [
      this.#overall,
      this.#minutes.at(timeMs),
      this.#hours.at(timeMs),
      this.#days.at(timeMs),
    ].filter((period) => period !== undefined);
    for (const period of periods) period.version = ++this.#version;
    return periods;
  }
}

function withoutVersion({ version, ...kpis }: OperationKpis & { version: number }): OperationKpis {
  return kpis;
}

function periodKpis(slot: { readonly fromMs: number; readonly value: KpiPeriod }): PeriodKpis {
  return { fromMs: slot.fromMs, ...slot.value.kpis() };
}

/** @deprecated Use {@link KpiStats}. */
export const KpiBook: typeof KpiStats = KpiStats;
/** @deprecated Use {@link KpiStats}. */
export type KpiBook = KpiStats;

/** @deprecated Use {@link KpiStatsOptions}. */
export type KpiBookOptions = KpiStatsOptions;
