/**
 * An agent's scheduled calls, as its record stores them. A `ScheduleTable` is immutable: each change makes a new one.
 */
import { type CronTimes, nextCronMs } from "./cron.ts";

/** Maximum number of scheduled calls of one agent. */
export const MAX_SCHEDULED = 1000;
/** Retries of a call that runs once, and the delay before the first, ms; each later delay is twice as long. */
const RETRIES = 5;
const FIRST_RETRY_MS = 1000;
const LONGEST_RETRY_MS = 3_600_000;
/**
 * Two threads' readings of the wall clock's offset differ by at most this much, ms. A larger change means the clock was
 * set.
 */
export const OFFSET_TOLERANCE_MS = 5;

/** One scheduled call. A stored entry may lack all optional fields. */
export interface ScheduleEntry {
  readonly id: number;
  readonly action: string;
  /** The arguments, encoded when the call was scheduled. */
  readonly args: Uint8Array;
  /** When the call is due, ms since the epoch. */
  readonly dueMs: number;
  /** The period of a call made by `schedule.every`, ms; 0 for any other call. */
  readonly everyMs: number;
  readonly failures: number;
  /** When it was scheduled, ms since the epoch. Never changes. */
  readonly createdMs?: number;
  /** The call is due after a delay, not at a date. If the wall clock is set, `dueMs` is moved by the same amount. */
  readonly isDelay?: boolean;
  readonly cron?: CronTimes;
  /** This call resumes a suspended run. The agent's other scheduled calls wait for it, even if they are due earlier. */
  readonly holdsOthers?: boolean;
}

/**
 * The wall clock's offset from the mesh clock, ms. `run` identifies the start of the mesh that the offset is valid for.
 */
export interface ScheduleClock {
  readonly run: number;
  readonly offsetMs: number;
}

/** An agent's scheduled calls, sorted by due time, and the last call id that was given out. */
export interface ScheduleTable {
  readonly lastId: number;
  readonly calls: readonly ScheduleEntry[];
  /** The clock offset that was used to convert the calls' delays to dates. */
  readonly clock?: ScheduleClock;
  /**
   * Whether the agent has stored runs. The flag is here so that it can be read from the record, without reading table
   * rows.
   */
  readonly hasRuns?: boolean;
  /**
   * If this equals the record's revision, the agent does not exist yet: the record is stored only for the agent's runs.
   * Any later commit creates the agent.
   */
  readonly absentAt?: number;
  /**
   * If this equals the record's revision, the agent is stored only because it has subscribers. See
   * `events/bare-agents.ts`.
   */
  readonly bareAt?: number;
  /** If this equals the record's revision, no action has ever changed the agent. See `unchanged-agents.ts`. */
  readonly unchangedAt?: number;
  /** Set while the agent has rows that an import has staged. See `transfer/staged-rows.ts`. */
  readonly importStage?: ImportStage | undefined;
}

/** Whether an import's staged rows are the agent's rows ("committed"), or are of no use without a commit ("unused"). */
export type ImportStage = "unused" | "committed";

/** The table of an agent that has never scheduled a call. */
export const NO_SCHEDULE: ScheduleTable = { lastId: 0, calls: [] };

/** When the agent has to be woken, ms since the epoch; Infinity for never. */
export function dueOf({ calls, hasRuns }: ScheduleTable): number {
  const holding = hasRuns ? calls.find(({ holdsOthers }) => holdsOthers) : undefined;
  return (holding ?? calls[0])?.dueMs ?? Number.POSITIVE_INFINITY;
}

/** Whether the wall clock has been set forward or back since the table's delays were converted to dates. */
export function hasOutdatedDelays({ calls, clock }: ScheduleTable, now: ScheduleClock): boolean {
  if (clock?.run !== now.run) return false;
  const isStep = Math.abs(now.offsetMs - clock.offsetMs) > OFFSET_TOLERANCE_MS;
  return isStep && calls.some(({ isDelay }) => isDelay === true);
}

/**
 * The table with the due dates of its delays corrected for the clock `now`. A delay from before the mesh's last start
 * cannot be corrected, and becomes a fixed date.
 */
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

/** Whether the next period replaces a call that has failed. A longer period is treated as one of `cron`. */
export function isFrequent({ everyMs }: ScheduleEntry): boolean {
  return everyMs > 0 && everyMs < 60_000;
}

/** The table after its first call has run at `nowMs`. That call is removed or, if periodic, moved to its next time. */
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

/**
 * The id of one execution of a scheduled call of the agent `name`. All retries have the same id; each period has a new
 * one.
 */
export function originIdOf(name: string, call: ScheduleEntry): string {
  const { id, dueMs, createdMs = dueMs } = call;
  return `${name}#${id} ${isPeriodic(call) ? `${call.createdMs ?? 0} ${dueMs}` : createdMs}`;
}
