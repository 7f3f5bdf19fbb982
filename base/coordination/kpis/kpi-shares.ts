/** Combines several nodes' measurements into the indicators of the whole mesh. */
import { getOrCreate } from "../primitives/bounded-map.ts";
import {
  type BreakerPeriod,
  breakersOfLastDay,
  DAY_MS,
  type HistorySpan,
  HOUR_MS,
  MINUTE_MS,
  type PeriodKpis,
  periodKpis,
} from "./kpi-history.ts";
import { KpiPeriod, type KpiPeriodJson } from "./kpi-period.ts";
import { DAYS, HOURS, type Kpis, MINUTES, MONTHS, type OperationKpis } from "./kpis.ts";

/** The period lengths that a `KpiStats` keeps: its whole lifetime, minutes, hours, days and months. */
export type KpiSpan = "all" | "minute" | HistorySpan;

/** The counters of one period in a `KpiStats`. */
export interface SpanTally {
  readonly span: KpiSpan;
  /** The period's start, ms since the epoch; 0 for `all`. */
  readonly fromMs: number;
  readonly tally: KpiPeriodJson;
}

/** The changes in a `KpiStats` since a given version. */
export interface KpiChanges {
  readonly spans: readonly SpanTally[];
  /** Operations that ended since then, oldest first. */
  readonly operations: readonly OperationKpis[];
  /** All listed open periods of breakers, if they have changed since then. */
  readonly breakers?: readonly BreakerPeriod[];
  /** Its hours, days and months are stored, so they include those of the node's earlier processes. */
  readonly isStored?: true;
  /** When they were read, ms since the epoch. */
  readonly dateMs?: number;
  /** The version to ask for the next changes from. */
  readonly version: number;
}

/** Most operations listed for all nodes together; the same as for one node. */
const MAX_OPERATIONS = 100;

/** Retention of each period length, ms. */
const KEPT_MS: Readonly<Record<KpiSpan, number>> = {
  all: Number.POSITIVE_INFINITY,
  minute: MINUTES * MINUTE_MS,
  hour: HOURS * HOUR_MS,
  day: DAYS * DAY_MS,
  month: MONTHS * 31 * DAY_MS,
};

/** Other nodes' KPI counters, maintained from the changes that they report. */
export class KpiShares {
  /** By node, then by period. */
  readonly #statsByNode = new Map<string, NodeStats>();

  /** Applies the changes of the process `whose` of `node`, in order. `first` means that they are its complete state. */
  take(whose: string, changes: KpiChanges, first: boolean, node: string = whose): void {
    const { spans, operations, isStored } = changes;
    if (first && isStored) this.#dropStoredHistory(node);
    const before = first ? undefined : this.#statsByNode.get(whose);
    const known = before?.spans ?? new Map<string, SpanTally>();
    for (const tally of spans) known.set(`${tally.span} ${tally.fromMs}`, tally);
    const newestMs = Math.max(...[...known.values()].map(({ fromMs }) => fromMs));
    for (const [key, tally] of known) if (isOver(tally, newestMs)) known.delete(key);
    const ended = [...(before?.operations ?? []), ...operations].slice(-MAX_OPERATIONS);
    const breakers = changes.breakers ?? before?.breakers ?? [];
    const storedBy = isStored ? node : undefined;
    this.#statsByNode.set(whose, { spans: known, operations: ended, breakers, storedBy });
  }

  /** A node's new process has read what its earlier ones stored, which must not count twice. */
  #dropStoredHistory(node: string): void {
    for (const stats of this.#statsByNode.values()) {
      if (stats.storedBy !== node) continue;
      stats.breakers = [];
      for (const [key, { span }] of stats.spans)
        if (span !== "all" && span !== "minute") stats.spans.delete(key);
    }
  }

  forget(whose: string): void {
    this.#statsByNode.delete(whose);
  }

  /** The indicators of all nodes together. `own` is this node's complete state. */
  sum(own: KpiChanges): Kpis {
    const sums = new Map<string, Sum>();
    const others = [...this.#statsByNode.values()];
    for (const spans of [own.spans, ...others.map((stats) => stats.spans.values())]) {
      for (const { span, fromMs, tally } of spans) {
        const create = (): Sum => ({ span, fromMs, period: new KpiPeriod() });
        getOrCreate(sums, `${span} ${fromMs}`, create).period.merge(tally);
      }
    }
    const all = sums.get("all 0")?.period ?? new KpiPeriod();
    // Every running node samples its availability, so the newest minute is the present one.
    const newestMs = Math.max(...Array.from(sums.values(), ({ fromMs }) => fromMs));
    const minutes = [...sums.values()].filter(
      (sum) => sum.span === "minute" && !isOver(sum, newestMs),
    );
    const { dateMs: nowMs = newestMs } = own;
    return {
      ...all.kpis(),
      recoveries: all.recoveries(),
      lastHour: KpiPeriod.sum(minutes.map(({ period }) => period)).judged(),
      operations: [own, ...others]
        .flatMap(({ operations }) => operations)
        .sort((one, other) => other.endedMs - one.endedMs)
        .slice(0, MAX_OPERATIONS),
      hourly: historyOf(sums, "hour", nowMs),
      daily: historyOf(sums, "day", nowMs),
      monthly: historyOf(sums, "month", nowMs),
      breakers: breakersOfLastDay(
        [own, ...others].flatMap(({ breakers = [] }) => breakers),
        nowMs,
      ),
    };
  }
}

interface NodeStats {
  readonly spans: Map<string, SpanTally>;
  readonly operations: readonly OperationKpis[];
  breakers: readonly BreakerPeriod[];
  /** The node whose data directory has this process's history. */
  readonly storedBy: string | undefined;
}

interface Sum {
  readonly span: KpiSpan;
  readonly fromMs: number;
  readonly period: KpiPeriod;
}

function isOver({ span, fromMs }: Pick<SpanTally, "span" | "fromMs">, newestMs: number): boolean {
  return fromMs <= newestMs - KEPT_MS[span];
}

/** Oldest first. */
function historyOf(
  sums: ReadonlyMap<string, Sum>,
  wanted: HistorySpan,
  nowMs: number,
): PeriodKpis[] {
  return [...sums.values()]
    .filter(({ span }) => span === wanted)
    .sort((one, other) => one.fromMs - other.fromMs)
    .map(({ fromMs, period }) => periodKpis(wanted, fromMs, period, nowMs));
}
