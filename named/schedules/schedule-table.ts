/** An agent's scheduled calls, as its record stores them. Tables are never changed in place. */
import { type CronTimes, nextCronMs } from "./cron.ts";

/** Scheduled calls that one agent may have. */
export const MAX_SCHEDULED = 1000;
/** Retries of a call that runs once, and the delay before the first, ms; each later delay is twice as long. */
const RETRIES = 5;
const FIRST_RETRY_MS = 1000;
const LONGEST_RETRY_MS = 3_600_000;
/** Threads differ by up to this much in their readings of the wall clock's offset, ms. */
export const OFFSET_TOLERANCE_MS = 5;

/** One scheduled call. Those of earlier releases have none of the optional fields. */
export interface ScheduleEntry {
  readonly id: number;
  readonly action: string;
  /** The arguments, encoded when the call was scheduled. */
  readonly args: Uint8Array;
  /** ms since the epoch. */
  readonly dueMs: number;
  /** 0 unless it was made by `every`. */
  readonly everyMs: number;
  readonly failures: number;
  /** When it was scheduled, ms since the epoch. Never changes. */
  readonly createdMs?: number;
  /** `dueMs` is the end of a delay, and so moves with a step of the wall clock. */
  readonly isDelay?: boolean;
  readonly cron?: CronTimes;
  /** It continues a suspended run, so calls that are due earlier wait for it. */
  readonly holdsOthers?: boolean;
}

/** The wall clock's offset from the monotonic clock of one run of the mesh, ms. */
export interface ScheduleClock {
  readonly run: number;
  readonly offsetMs: number;
}

/** The calls by due time, and the last id that was given out. */
export interface ScheduleTable {
  readonly lastId: number;
  readonly calls: readonly ScheduleEntry[];
  /** The clock by which its delays were converted to dates. */
  readonly clock?: ScheduleClock;
  /** The agent has stored runs. It is noted here because the record has the schedule, but not the rows. */
  readonly hasRuns?: boolean;
  /** At this revision the agent does not exist, and has a record only for its runs. Any later commit creates it. */
  readonly absentAt?: number;
  /** At this revision only its subscribers have stored the agent: see `events/bare-agents.ts`. */
  readonly bareAt?: number;
}

/** The table of an agent that has never scheduled a call. */
export const NO_SCHEDULE: ScheduleTable = { lastId: 0, calls: [] };

/** When the agent has to be woken, ms since the epoch; Infinity for never. */
export function dueOf({ calls, hasRuns }: ScheduleTable): number {
  const holding = hasRuns ? calls.find(({ holdsOthers }) => holdsOthers) : undefined;
  return (holding ?? calls[0])?.dueMs ?? Number.POSITIVE_INFINITY;
}

/** Whether the wall clock has stepped since the table's delays were converted to dates. */
export function hasOutdatedDelays({ calls, clock }: ScheduleTable, now: ScheduleClock): boolean {
  if (clock?.run !== now.run) return false;
  const isStep = Math.abs(now.offsetMs - clock.offsetMs) > OFFSET_TOLERANCE_MS;
  return isStep && calls.some(({ isDelay }) => isDelay === true);
}

/** The table with its delays converted by the clock `now`. Of a delay from another run, only the date is known. */
export function onClock(table: ScheduleTable, now: ScheduleClock): ScheduleTable {
  const { clock } = table;
  let { calls } = table;
  if (clock?.run !== now.run) {
    calls = calls.map((call) => (call.isDelay ? { ...call, isDelay: false } : call));
  } else if (hasOutdatedDelays(table, now)) {
    const stepMs = now.offsetMs - clock.offsetMs;
    calls = calls
      .map((call) => (call.isDelay ? { ...call, dueMs: call.dueMs + stepMs } : call))
      .sort((a, b) => a.dueMs - b.dueMs);
  }
  return { ...table, calls, clock: now };
}

/** The table with one more call, behind those that are due no later. */
export function withCall(table: ScheduleTable, call: ScheduleEntry): ScheduleTable {
  const { lastId, calls } = table;
  const at = calls.findLastIndex(({ dueMs }) => dueMs <= call.dueMs) + 1;
  return { ...table, lastId: Math.max(lastId, call.id), calls: calls.toSpliced(at, 0, call) };
}

/** The table with `call` as its first, for {@link afterRun} and {@link withRetry}. */
export function withFirst(table: ScheduleTable, call: ScheduleEntry): ScheduleTable {
  return { ...table, calls: [call, ...table.calls.filter(({ id }) => id !== call.id)] };
}

/** Whether a call runs more than once. */
export function isPeriodic({ everyMs, cron }: ScheduleEntry): boolean {
  return everyMs > 0 || cron !== undefined;
}

/** The table once its first call has run at `nowMs`: a periodic one moves to its next time after that. */
export function afterRun(table: ScheduleTable, nowMs: number): ScheduleTable {
  const [call, ...calls] = table.calls;
  const rest = { ...table, calls };
  const dueMs = nextRunMs(call, Math.max(nowMs, call.dueMs));
  return dueMs === undefined ? rest : withCall(rest, { ...call, dueMs });
}

function nextRunMs({ dueMs, everyMs, cron }: ScheduleEntry, nowMs: number): number | undefined {
  if (cron !== undefined) return nextCronMs(cron, nowMs);
  if (everyMs === 0) return undefined;
  return dueMs + (Math.floor((nowMs - dueMs) / everyMs) + 1) * everyMs;
}

/** Whether a call that runs once, and has just failed, has retries left. */
export function hasRetries({ failures }: ScheduleEntry): boolean {
  return failures < RETRIES;
}

/** The table in which its first call, which has failed at `nowMs`, waits for its retry. */
export function withRetry(table: ScheduleTable, nowMs: number): ScheduleTable {
  const [call, ...calls] = table.calls;
  const { failures, createdMs = call.dueMs } = call;
  const dueMs = nowMs + Math.min(LONGEST_RETRY_MS, FIRST_RETRY_MS * 2 ** failures);
  const retry = { ...call, dueMs, failures: failures + 1, createdMs, isDelay: true };
  return withCall({ ...table, calls }, retry);
}

/** The id of one run of a call of the agent `name`. It is the same for all retries, and differs for each period. */
export function originIdOf(name: string, call: ScheduleEntry): string {
  const { id, dueMs, createdMs = dueMs } = call;
  return `${name}#${id} ${isPeriodic(call) ? `${call.createdMs ?? 0} ${dueMs}` : createdMs}`;
}
