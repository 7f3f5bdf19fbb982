/** The parts of the indicators that outlast a process: periods by the wall clock, and the open periods of breakers. */
import type { KpiPeriod, KpiSet } from "./kpi-period.ts";

export const MINUTE_MS = 60_000;
export const HOUR_MS: number = 60 * MINUTE_MS;
export const DAY_MS: number = 24 * HOUR_MS;
/** The most open periods of breakers that are listed, and that are stored for one day. */
export const MAX_BREAKER_PERIODS = 100;

/** The period lengths of a history. Days and months are those of UTC. */
export type HistorySpan = "hour" | "day" | "month";

/** The indicators of an hour, a day or a month (UTC). */
export interface PeriodKpis extends KpiSet {
  /** The period's start, ms since the epoch. */
  readonly fromMs: number;
  /** The part of the period so far in which no mesh ran, ms. No indicator covers it. */
  readonly unmeasuredMs?: number;
}

/** The time from a circuit breaker's opening until it closed again. */
export interface BreakerPeriod {
  /** The address of its cluster or sector, or `orchestrator`. */
  readonly target: string;
  /** Why it opened. */
  readonly reason: string;
  /** When it closed, ms since the epoch. */
  readonly closedMs: number;
  readonly openMs: number;
}

/** The number of the month that contains a date, counted from January 1970. */
export function monthOf(dateMs: number): number {
  const date = new Date(dateMs);
  return 12 * (date.getUTCFullYear() - 1970) + date.getUTCMonth();
}

/** The start of the month with this number, ms since the epoch. */
export function startOfMonth(month: number): number {
  return Date.UTC(1970, month);
}

/** The start of the period after the one that begins at `fromMs`. */
export function nextPeriodMs(span: HistorySpan, fromMs: number): number {
  if (span === "month") return startOfMonth(monthOf(fromMs) + 1);
  return fromMs + (span === "hour" ? HOUR_MS : DAY_MS);
}

/** The indicators of the period that begins at `fromMs`, as of the date `nowMs`. */
export function periodKpis(
  span: HistorySpan,
  fromMs: number,
  period: KpiPeriod,
  nowMs: number,
): PeriodKpis {
  const kpis = period.kpis();
  const elapsedMs = Math.min(nowMs, nextPeriodMs(span, fromMs)) - fromMs;
  return { fromMs, ...kpis, unmeasuredMs: Math.max(0, elapsedMs - kpis.meshAvailability.count) };
}

/** The periods that ended in the day before `nowMs`, oldest first, and at most {@link MAX_BREAKER_PERIODS}. */
export function breakersOfLastDay(
  periods: readonly BreakerPeriod[],
  nowMs: number,
): BreakerPeriod[] {
  return periods
    .filter(({ closedMs }) => closedMs > nowMs - DAY_MS)
    .sort((one, other) => one.closedMs - other.closedMs)
    .slice(-MAX_BREAKER_PERIODS);
}
