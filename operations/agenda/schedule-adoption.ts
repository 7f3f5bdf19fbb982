/**
 * What a new orchestrator makes of the stored mark of a schedule, whose times its release may have changed. It never computes the
 * past again with the new times: only the promised T can still run, as its twin. All times are ms since the epoch.
 */

import type { AgendaRecord, ScheduleMark, StoredTime } from "./agenda-record.ts";
import { type OccurrenceTimes, timesOf } from "./occurrences.ts";
import { type Times, twinOf } from "./schedule-times.ts";

/** Where a schedule continues. */
export interface Adoption {
  /** See {@link ScheduleMark.afterMs}. */
  readonly afterMs: number;
  /** The T that comes next, which may be overdue; undefined if none is known. */
  readonly promisedMs: number | undefined;
  /** The stored promise, if neither it nor a twin is going to run. */
  readonly missedMs: number | undefined;
  /** The cancellations that pass to another T. Without `toMs`, that T has passed. */
  readonly moved: readonly { readonly record: AgendaRecord; readonly toMs: number | undefined }[];
  /** The cancellations whose T has no twin. */
  readonly lapsed: readonly AgendaRecord[];
}

/** The T of an occurrence, with its gap. */
export function storedTimeOf({ dateMs, gapMs, windowMs }: OccurrenceTimes): StoredTime {
  return { dateMs, gapMs: gapMs ?? windowMs };
}

/** The mark once the occurrences in `passed` are behind it. A mark is written after the record that it follows. */
export function markAfter(mark: ScheduleMark, passed: readonly AgendaRecord[]): ScheduleMark {
  const [latest] = passed.toSorted((a, b) => b.request.dateMs - a.request.dateMs);
  if (latest === undefined) return mark;
  const {
    request: { dateMs },
    gapMs,
  } = latest;
  if (dateMs < mark.afterMs || (dateMs === mark.afterMs && mark.promise !== undefined)) return mark;
  const promise = gapMs === undefined ? null : { dateMs: dateMs + gapMs, gapMs };
  return { ...mark, afterMs: dateMs, promise };
}

/** The first T after the mark, as the promise of a mark of the first format. Throws what `nextMs` throws. */
function firstAfter(times: Times, afterMs: number): StoredTime | null {
  const dateMs = times.nextMs(afterMs);
  return dateMs === undefined ? null : { dateMs, gapMs: dateMs - afterMs };
}

/** `cancelled` are the schedule's cancelled occurrences. Throws what `nextMs` throws. */
export function adopt(
  times: Times,
  mark: ScheduleMark,
  cancelled: readonly AgendaRecord[],
  nowMs: number,
): Adoption {
  const { afterMs: storedMs, promise = firstAfter(times, storedMs) } = mark;
  const { afterMs, promisedMs, missedMs } = continuation(times, { ...mark, promise }, nowMs);
  const moved: Adoption["moved"][number][] = [];
  const lapsed: AgendaRecord[] = [];
  for (const record of cancelled.filter(({ request }) => request.dateMs > storedMs)) {
    const stored = storedTimeOf(timesOf(record));
    const hasPassed = (twinOf(times, storedMs, stored) ?? Infinity) <= afterMs;
    // An `at` that counts from the last time has other times from the new mark on.
    const toMs = hasPassed ? undefined : twinOf(times, afterMs, stored);
    if (!hasPassed && toMs === undefined) lapsed.push(record);
    else if (toMs !== stored.dateMs) moved.push({ record, toMs });
  }
  return { afterMs, promisedMs, missedMs, moved, lapsed };
}

function continuation(
  times: Times,
  { afterMs, promise = null, outcome }: ScheduleMark,
  nowMs: number,
): Pick<Adoption, "afterMs" | "promisedMs" | "missedMs"> {
  const twinMs = promise === null ? undefined : twinOfPromise(times, afterMs, promise);
  const from = (ms: number, missedMs: number | undefined) => ({
    afterMs: ms,
    promisedMs: times.nextMs(ms),
    missedMs,
  });
  if (promise !== null && promise.dateMs <= nowMs)
    return twinMs === undefined
      ? from(promise.dateMs, promise.dateMs)
      : { afterMs, promisedMs: twinMs, missedMs: undefined };
  // The mesh has missed nothing, so nothing runs at once.
  const movedToMs =
    promise !== null && outcome === undefined ? firstTwinOf(times, afterMs, promise) : twinMs;
  const missedMs = movedToMs !== undefined && movedToMs <= nowMs ? promise?.dateMs : undefined;
  const kept = from(afterMs, missedMs);
  return kept.promisedMs === undefined || kept.promisedMs > nowMs ? kept : from(nowMs, missedMs);
}

/** Until an occurrence has ended, `afterMs` is the moment of the declaration, so no time near it or before it has run. */
function firstTwinOf(times: Times, afterMs: number, promise: StoredTime): number | undefined {
  return twinOf(times, Math.min(afterMs, promise.dateMs - promise.gapMs / 2), promise);
}

/** A time that is nearer to the last T stands for that one, which has run. */
function twinOfPromise(times: Times, afterMs: number, promise: StoredTime): number | undefined {
  const twinMs = twinOf(times, afterMs, promise);
  return twinMs !== undefined && Math.abs(twinMs - promise.dateMs) < twinMs - afterMs
    ? twinMs
    : undefined;
}
