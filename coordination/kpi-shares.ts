/** What several nodes have measured of one mesh, added up to its indicators. */
import { KpiPeriod, type KpiPeriodJson } from "./kpi-period.ts";
import { DAYS, HOURS, type Kpis, MINUTES, type OperationKpis, type PeriodKpis } from "./kpis.ts";

/** Spans of time that a book keeps: all its life, minutes, hours, days. */
export type KpiSpan = "all" | "minute" | "hour" | "day";

/** One span as it stands in a book. */
export interface SpanTally {
  readonly span: KpiSpan;
  /** Its beginning, ms of the mesh clock; 0 of all its life. */
  readonly fromMs: number;
  readonly tally: KpiPeriodJson;
}

/** What has changed in a book since a version of it. */
export interface KpiChanges {
  readonly spans: readonly SpanTally[];
  /** That ended since, oldest first. */
  readonly operations: readonly OperationKpis[];
  /** From here on is what follows. */
  readonly version: number;
}

/** Operations that are kept of all together, as many as a book lists. */
const MAX_OPERATIONS = 100;

/** For how long spans are kept, ms. */
const KEPT_MS: Readonly<Record<KpiSpan, number>> = {
  all: Number.POSITIVE_INFINITY,
  minute: MINUTES * 60_000,
  hour: HOURS * 3_600_000,
  day: DAYS * 86_400_000,
};

/** The books of others as they tell them, change by change. */
export class KpiShares {
  /** By whose it is, then by span. */
  readonly #books = new Map<string, Book>();

  /** Takes changes of a book, in order; `first` when they are those since its beginning. */
  take(whose: string, { spans, operations }: KpiChanges, first: boolean): void {
    const before = first ? undefined : this.#books.get(whose);
    const known = before?.spans ?? new Map<string, SpanTally>();
    for (const tally of spans) known.set(`${tally.span} ${tally.fromMs}`, tally);
    const newestMs = Math.max(...[...known.values()].map(({ fromMs }) => fromMs));
    for (const [key, tally] of known) if (isOver(tally, newestMs)) known.delete(key);
    const ended = [...(before?.operations ?? []), ...operations].slice(-MAX_OPERATIONS);
    this.#books.set(whose, { spans: known, operations: ended });
  }

  forget(whose: string): void {
    this.#books.delete(whose);
  }

  /** The indicators of all books together; `own` is one more, with all that it has. */
  sum(own: KpiChanges): Kpis {
    const sums = new Map<string, Sum>();
    const others = [...this.#books.values()];
    for (const spans of [own.spans, ...others.map((book) => book.spans.values())]) {
      for (const { span, fromMs, tally } of spans) {
        const key = `${span} ${fromMs}`;
        const sum = sums.get(key) ?? { span, fromMs, period: new KpiPeriod() };
        sums.set(key, sum);
        sum.period.merge(tally);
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

interface Book {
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
