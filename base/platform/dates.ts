/**
 * Dates, on a machine whose wall clock may be set while the mesh runs.
 *
 * Durations and T use the mesh clock. A time that is stored, leaves through the `Mesh` interface or to another system, or
 * is compared with a key, token or certificate, is a date. What is only in memory keeps its time of the mesh clock and is
 * converted when it is read, so it has the right date even if it happened before the clock was corrected.
 */
import type { AgentClock, Clock } from "../api/actor/ports.ts";
import { wallNowMs, wallOffsetMs, wallSteps } from "./clock.ts";

/** The date of a time of the mesh clock, ms since the epoch. 0, which means "never", stays 0. */
export function toDateMs(clock: Clock, meshMs: number): number {
  return meshMs === 0 ? 0 : meshMs + wallOffsetMs(clock);
}

/** A record whose `fields`, which are times of the mesh clock or absent, are dates instead. */
export function withDates<Timed extends object>(
  clock: Clock,
  record: Timed,
  ...fields: readonly (keyof Timed)[]
): Timed {
  if (wallOffsetMs(clock) === 0) return record;
  const dates = fields
    .filter((field) => typeof record[field] === "number")
    .map((field) => [field, toDateMs(clock, record[field] as number)]);
  return { ...record, ...Object.fromEntries(dates) };
}

/** The date, followed by what the wall clock would show now without each of its steps of the last `withinMs`. */
export function recentDatesMs(clock: Clock, withinMs: number): number[] {
  const steps = wallSteps(clock);
  const nowMs = clock.nowMs();
  const recent = steps.filter(({ noticedMs }) => nowMs - noticedMs < withinMs);
  return [nowMs + wallOffsetMs(clock), ...recent.map(({ fromMs }) => nowMs + fromMs)];
}

/**
 * The date by which to delete what is kept for `retentionMs`. It leaves out the steps forward of that period, after which
 * a young record would look old.
 */
export function retentionDateMs(clock: Clock, retentionMs: number): number {
  return Math.min(...recentDatesMs(clock, retentionMs));
}

/** The `ctx.clock` of a turn. */
export function agentClock(clock: Clock): AgentClock {
  if ("dateMs" in clock) return clock as AgentClock;
  return {
    nowMs: () => clock.nowMs(),
    wallOffsetMs: () => wallOffsetMs(clock),
    dateMs: () => wallNowMs(clock),
  };
}

/** The `ctx.clock` of a rule or a read, all of whose readings are dates. */
export function dateClock(clock: Clock): AgentClock {
  const dateMs = (): number => wallNowMs(clock);
  return { nowMs: dateMs, wallOffsetMs: () => 0, dateMs };
}
