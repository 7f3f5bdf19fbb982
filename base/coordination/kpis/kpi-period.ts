/** The counters of one period, from which its key performance indicators are computed on demand. */
import { Histogram, type HistogramJson } from "../primitives/histogram.ts";
import {
  type Kpi,
  RECOVERY_SCOPES,
  RECOVERY_TARGETS_MS,
  type RecoveryScope,
  shareAtLeast,
  shareAtMost,
  timeAtMost,
  withSkipped,
} from "./kpi.ts";
import type { OperationRecord } from "./operation-record.ts";

/** The key performance indicators of a period. */
export interface KpiSet {
  /** Share of operations with a quorum (scatter-gathers and cascades) that achieved it. */
  readonly coordinationSuccessRate: Kpi;
  /** Share of agents with a T that were READY by T or within the window after it. */
  readonly arrivalWindowHitRate: Kpi;
  /** Share of agents with a T that were READY within 50 ms of it, before or after. */
  readonly impedancePredictionAccuracy: Kpi;
  /** Share of answers (READY or CONFLICT) that were CONFLICT. */
  readonly conflictRate: Kpi;
  /** Share of the measured time in which 95 % of the agents were active. Its `count` is the measured time, ms. */
  readonly meshAvailability: Kpi;
  /**
   * 95th percentile of the time to a cascade's quorum, or to the end of one that had none. The wait for a T that the
   * caller chose does not count.
   */
  readonly cascadeLatencyP95: Kpi;
  /** The recovery that used the largest share of its scope's target: its duration, with that target. */
  readonly recoveryTime: Kpi;
  readonly arrivalErrorMs: ArrivalErrors;
}

/** The indicators of the last 60 minutes. */
export interface LastHourKpis extends KpiSet {
  /** Keys of the indicators that miss their target. */
  readonly missed: readonly KpiKey[];
}

/** The key of an indicator in a {@link KpiSet}. */
export type KpiKey = Exclude<keyof KpiSet, "arrivalErrorMs">;

const CASCADE_TARGET_MS = 1000;
const CASCADE_QUANTILE = 0.95;

/** What a period counts, in the order of `KpiPeriodJson.counts`. Nodes exchange and store that list: only append to it. */
const COUNTS = [
  // Operations with a quorum, and those that achieved it.
  "operations",
  "achieved",
  // Agents with a T; those READY within the window; those within 50 ms.
  "timed",
  "hits",
  "within50",
  "answers",
  "conflicts",
  // Agents selected and skipped: by all operations, by those with a quorum, by those with a T.
  "selected",
  "skipped",
  "quorumSelected",
  "quorumSkipped",
  "timedSelected",
  "timedSkipped",
  // Nothing counts here. The place keeps the later counts at their stored positions.
  "reserved",
  // Agents with a T that were READY, and did not report when they acted.
  "unreported",
] as const;

type Counts = Record<(typeof COUNTS)[number], number>;

/** Statistics of |READY − T| over agents, ms; undefined if there are none. */
export interface ArrivalErrors {
  readonly count: number;
  readonly mean: number | undefined;
  readonly p50: number | undefined;
  readonly p90: number | undefined;
  readonly p99: number | undefined;
}

/** Recoveries of one scope, ms. */
export interface RecoveryTimes {
  readonly count: number;
  readonly mean: number | undefined;
  readonly longest: number | undefined;
  readonly target: number;
  /** Whether every one was within the target. */
  readonly met: boolean | undefined;
}

/** A period's counters as JSON. */
export interface KpiPeriodJson {
  /** In the order of `COUNTS`; a stored period may have fewer. */
  readonly counts: readonly number[];
  readonly availability: readonly [measuredMs: number, availableMs: number];
  readonly errors: HistogramJson | null;
  readonly cascades: HistogramJson | null;
  /** By scope, in the order of {@link RECOVERY_SCOPES}. */
  readonly recoveries: readonly (readonly [count: number, sumMs: number, longestMs: number])[];
}

const NO_COUNTS = Object.fromEntries(COUNTS.map((name) => [name, 0])) as Counts;

/** Counts the events of one period. */
export class KpiPeriod {
  readonly #counts = { ...NO_COUNTS };
  #measuredMs = 0;
  #availableMs = 0;
  /** The owning `KpiStats`'s version at this period's last change. */
  version = 0;
  // A histogram is large, and most hours have no cascade.
  #errors: Histogram | undefined;
  #cascades: Histogram | undefined;
  readonly #recoveries = byScope(() => ({ count: 0, sumMs: 0, longestMs: 0 }));

  addOperation(record: OperationRecord, errors: Histogram): void {
    const counts = this.#counts;
    const { skipped = 0, plannedWaitMs = 0 } = record;
    const selected = record.addressed + skipped;
    counts.selected += selected;
    counts.skipped += skipped;
    if (record.kind === "scatter-gather" || record.kind === "cascade") {
      counts.operations++;
      if (record.achieved) counts.achieved++;
      counts.quorumSelected += selected;
      counts.quorumSkipped += skipped;
    }
    if (record.timed > 0) {
      counts.timedSelected += selected;
      counts.timedSkipped += skipped;
    }
    counts.timed += record.timed;
    counts.hits += record.hits;
    counts.within50 += record.within50;
    counts.unreported += record.unreported ?? 0;
    counts.answers += record.ready + record.conflict;
    counts.conflicts += record.conflict;
    if (errors.count > 0) this.#errors = merged(this.#errors, errors);
    if (record.kind === "cascade") {
      this.#cascades ??= new Histogram();
      this.#cascades.add(Math.max(0, (record.quorumMs ?? record.elapsedMs) - plannedWaitMs));
    }
  }

  /** |READY − T| of all agents; undefined while there is none. */
  get arrivalErrors(): Histogram | undefined {
    return this.#errors;
  }

  addAvailability(ms: number, available: boolean): void {
    this.#measuredMs += ms;
    if (available) this.#availableMs += ms;
  }

  /** Adds `count` recoveries that took `sumMs` together. */
  addRecovery(scope: RecoveryScope, sumMs: number, count = 1, longestMs: number = sumMs): void {
    const times = this.#recoveries[scope];
    times.count += count;
    times.sumMs += sumMs;
    times.longestMs = Math.max(times.longestMs, longestMs);
  }

  /**
   * Adds another node's counters for the same period. All nodes measure the same mesh's availability, so that is not
   * summed: the longest measurement wins.
   */
  merge({ counts, availability, errors, cascades, recoveries }: KpiPeriodJson): void {
    for (const [i, name] of COUNTS.entries()) this.#counts[name] += counts[i] ?? 0;
    if (availability[0] > this.#measuredMs) [this.#measuredMs, this.#availableMs] = availability;
    if (errors !== null) this.#errors = merged(this.#errors, Histogram.fromJSON(errors));
    if (cascades !== null) this.#cascades = merged(this.#cascades, Histogram.fromJSON(cascades));
    for (const [i, [count, sumMs, longestMs]] of recoveries.entries())
      this.addRecovery(RECOVERY_SCOPES[i], sumMs, count, longestMs);
  }

  /** Combines the counters of several non-overlapping periods. */
  static sum(periods: Iterable<KpiPeriod>): KpiPeriod {
    const sum = new KpiPeriod();
    for (const period of periods) sum.add(period);
    return sum;
  }

  /** Adds the counters of a period that does not overlap this one. */
  add(period: KpiPeriod): void {
    for (const name of COUNTS) this.#counts[name] += period.#counts[name];
    this.#measuredMs += period.#measuredMs;
    this.#availableMs += period.#availableMs;
    if (period.#errors !== undefined) this.#errors = merged(this.#errors, period.#errors);
    if (period.#cascades !== undefined) this.#cascades = merged(this.#cascades, period.#cascades);
    for (const scope of RECOVERY_SCOPES) {
      const { count, sumMs, longestMs } = period.#recoveries[scope];
      this.addRecovery(scope, sumMs, count, longestMs);
    }
  }

  /** Reads stored counters. Throws RangeError or TypeError if they are not those of {@link toJSON}. */
  static fromJSON(json: KpiPeriodJson): KpiPeriod {
    const numbers = [
      ...json.counts,
      json.availability[0],
      json.availability[1],
      ...json.recoveries.flat(),
    ];
    if (!numbers.every((each) => Number.isFinite(each) && each >= 0))
      throw new RangeError("tally: expected only numbers from 0 up");
    const period = new KpiPeriod();
    period.merge(json);
    return period;
  }

  toJSON(): KpiPeriodJson {
    return {
      counts: COUNTS.map((name) => this.#counts[name]),
      availability: [this.#measuredMs, this.#availableMs],
      errors: this.#errors?.toJSON() ?? null,
      cascades: this.#cascades?.toJSON() ?? null,
      recoveries: RECOVERY_SCOPES.map((scope) => {
        const { count, sumMs, longestMs } = this.#recoveries[scope];
        return [count, sumMs, longestMs] as const;
      }),
    };
  }

  kpis(): KpiSet {
    const cascadeMs = this.#cascades?.quantile(CASCADE_QUANTILE) ?? 0;
    const cascades = this.#cascades?.count ?? 0;
    const counts = this.#counts;
    const ofTimed = (name: string, target: number, part: number, whole = counts.timed): Kpi =>
      withSkipped(
        shareAtLeast(name, target, part, whole),
        counts.timedSkipped,
        counts.timedSelected,
      );
    return {
      coordinationSuccessRate: withSkipped(
        shareAtLeast("coordination_success_rate", 0.99, counts.achieved, counts.operations),
        counts.quorumSkipped,
        counts.quorumSelected,
      ),
      arrivalWindowHitRate: ofTimed("arrival_window_hit_rate", 0.95, counts.hits),
      impedancePredictionAccuracy: ofTimed(
        "impedance_prediction_accuracy",
        0.9,
        counts.within50,
        counts.timed - counts.unreported,
      ),
      conflictRate: withSkipped(
        shareAtMost("conflict_rate", 0.01, counts.conflicts, counts.answers),
        counts.skipped,
        counts.selected,
      ),
      meshAvailability: shareAtLeast(
        "mesh_availability",
        0.999,
        this.#availableMs,
        this.#measuredMs,
      ),
      cascadeLatencyP95: timeAtMost("cascade_latency_p95", CASCADE_TARGET_MS, cascadeMs, cascades),
      recoveryTime: this.#recoveryTime(),
      arrivalErrorMs: {
        count: this.#errors?.count ?? 0,
        mean: this.#errors?.mean,
        p50: this.#errors?.quantile(0.5),
        p90: this.#errors?.quantile(0.9),
        p99: this.#errors?.quantile(0.99),
      },
    };
  }

  /** The indicators, with the list of those that are missed. */
  judged(): LastHourKpis {
    const kpis = this.kpis();
    const { arrivalErrorMs: _, ...indicators } = kpis;
    const keys = Object.keys(indicators) as KpiKey[];
    return { ...kpis, missed: keys.filter((key) => kpis[key].met === false) };
  }

  recoveries(): Readonly<Record<RecoveryScope, RecoveryTimes>> {
    return byScope((scope) => {
      const { count, sumMs, longestMs } = this.#recoveries[scope];
      const target = RECOVERY_TARGETS_MS[scope];
      if (count === 0)
        return { count, mean: undefined, longest: undefined, target, met: undefined };
      return { count, mean: sumMs / count, longest: longestMs, target, met: longestMs <= target };
    });
  }

  #recoveryTime(): Kpi {
    const used = byScope((scope) => this.#recoveries[scope].longestMs / RECOVERY_TARGETS_MS[scope]);
    let count = 0;
    let worst: RecoveryScope = "cluster";
    for (const scope of RECOVERY_SCOPES) {
      count += this.#recoveries[scope].count;
      if (used[scope] > used[worst]) worst = scope;
    }
    const target = RECOVERY_TARGETS_MS[worst];
    return timeAtMost("recovery_time", target, this.#recoveries[worst].longestMs, count);
  }
}

function merged(into: Histogram | undefined, other: Histogram): Histogram {
  const sum = into ?? new Histogram();
  sum.merge(other);
  return sum;
}

function byScope<T>(of: (scope: RecoveryScope) => T): Record<RecoveryScope, T> {
  return Object.fromEntries(RECOVERY_SCOPES.map((scope) => [scope, of(scope)])) as never;
}
