/** An agent's scheduled calls, as its record stores them. Tables are never changed in place. */

/** Scheduled calls that one agent may have. */
export const MAX_SCHEDULED = 1000;
/** Retries of a call that runs once, and the delay before the first, ms; each later delay is twice as long. */
const RETRIES = 5;
const FIRST_RETRY_MS = 1000;

/** One scheduled call. */
export interface ScheduleEntry {
  readonly id: number;
  readonly action: string;
  /** The arguments, encoded when the call was scheduled. */
  readonly args: Uint8Array;
  /** ms since the epoch. */
  readonly dueMs: number;
  /** 0 for a call that runs once. */
  readonly everyMs: number;
  readonly failures: number;
}

/** The calls by due time, and the last id that was given out. */
export interface ScheduleTable {
  readonly lastId: number;
  readonly calls: readonly ScheduleEntry[];
}

/** The table of an agent that has never scheduled a call. */
export const NO_SCHEDULE: ScheduleTable = { lastId: 0, calls: [] };

/** When the earliest call is due; Infinity if there is none. */
export function dueOf({ calls }: ScheduleTable): number {
  return calls[0]?.dueMs ?? Number.POSITIVE_INFINITY;
}

/** The table with one more call, behind those that are due no later. */
export function withCall({ lastId, calls }: ScheduleTable, call: ScheduleEntry): ScheduleTable {
  const at = calls.findLastIndex(({ dueMs }) => dueMs <= call.dueMs) + 1;
  return { lastId: Math.max(lastId, call.id), calls: calls.toSpliced(at, 0, call) };
}

/** The table once its first call has run at `nowMs`: a periodic one moves to its next period after that. */
export function afterRun(
  { lastId, calls: [call, ...calls] }: ScheduleTable,
  nowMs: number,
): ScheduleTable {
  const { dueMs, everyMs } = call;
  if (everyMs === 0) return { lastId, calls };
  const periods = Math.floor(Math.max(0, nowMs - dueMs) / everyMs) + 1;
  return withCall({ lastId, calls }, { ...call, dueMs: dueMs + periods * everyMs });
}

/** Whether a call that has just failed is tried again, other than at its next period. */
export function isRetried({ everyMs, failures }: ScheduleEntry): boolean {
  return everyMs === 0 && failures < RETRIES;
}

/** The table once its first call has failed at `nowMs`. */
export function afterFailure(table: ScheduleTable, nowMs: number): ScheduleTable {
  const [call] = table.calls;
  const rest = afterRun(table, nowMs);
  if (!isRetried(call)) return rest;
  const dueMs = nowMs + FIRST_RETRY_MS * 2 ** call.failures;
  return withCall(rest, { ...call, dueMs, failures: call.failures + 1 });
}
