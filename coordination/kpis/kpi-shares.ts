/** Combines several nodes' measurements into the indicators of the whole mesh. */
import { getOrCreate } from "../primitives/bounded-map.ts";
import { KpiPeriod, type KpiPeriodJson } from "./kpi-period.ts";
import { DAYS, HOURS, type Kpis, MINUTES, type OperationKpis, type PeriodKpis } from "./kpis.ts";

/** The period lengths that a `KpiStats` keeps: its whole lifetime, minutes, hours and days. */
export type KpiSpan = "all" | "minute" | "hour" | "day";

/** The counters of one period in a `KpiStats`. */
export interface SpanTally {
  readonly span: KpiSpan;
  /** The period's start, ms of the mesh clock; 0 for `all`. */
  readonly fromMs: number;
  readonly tally: KpiPeriodJson;
}

/** The changes in a `KpiStats` since a given version. */
export interface KpiChanges {
  readonly spans: readonly SpanTally[];
  /** Operations that ended since then, oldest first. */
  readonly operations: readonly OperationKpis[];
  /** The version to ask for the next changes from. */
  readonly version: number;
}

/** Most operations listed for all nodes together; the same as for one node. */
const MAX_OPERATIONS = 100;

/** Retention of each period length, ms. */
const KEPT_MS: Readonly<Record<KpiSpan, number>> = {
  all: Number.POSITIVE_INFINITY,
  minute: MINUTES * 60_000,
  hour: HOURS * 3_600_000,
  day: DAYS * 86_400_000,
};

/** Other nodes' KPI counters, maintained from the changes that they report. */
export class KpiShares {
  /** By node, then by period. */
  readonly #statsByNode = new Map<string, NodeStats>();

  /** Applies a node's changes, in order. `first` means that they are its complete state. */
  take(whose: string, { spans, operations }: KpiChanges, first: boolean): void {
    const before = first ? undefined : this.#statsByNode.get(whose);
    const known = before?.spans ?? new Map<string, SpanTally>();
    for (const tally of spans) known.set(`${tally.span} ${tally.fromMs}`, tally);
    const newestMs = Math.max(...[...known.values()].map(({ fromMs }) => fromMs));
    for (const [key, tally] of known) if (isOver(tally, newestMs)) known.delete(key);
    const ended = [...(before?.operations ?? []), ...operations].slice(-MAX_OPERATIONS);
    this.#statsByNode.set(whose, { spans: known, operations: ended });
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
    return {
      ...all.kpis(),
      recoveries: all.recoveries(),
      lastHour: KpiPeriod.sum(minutes.map(({ period }) => period)).judged(),
      operations: [own, ...others]
        .flatMap(({ operations }) => operations)
        .sort((one, other) => other.endedMs - one.endedMs)
        .slice(0, MAX_OPERATIONS),
      hourly: historyOf(sums, "hour"),
      daily: historyOf(sums, "day"),
    };
  }
}

interface NodeStats {
  readonly spans: Map<string, SpanTally>;
  readonly operations: readonly OperationKpis[];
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
function historyOf(sums: ReadonlyMap<string, Sum>, wanted: KpiSpan): PeriodKpis[] {
  return [...sums.values()]
    .filter(({ span }) => span === wanted)
    .sort((one, other) => one.fromMs - other.fromMs)
    .map(({ fromMs, period }) => ({ fromMs, ...period.kpis() }));
}
