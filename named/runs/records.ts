/**
 * What is stored of runs: rows of their agent, which commit while the action is still running.
 *
 *   table      key             value
 *   #runs      id              RunRecord
 *   #history   id              RunCall
 *   #history   id + position   Entry
 *
 * The agent's schedule says whether there are any, so an agent without runs never reads these tables.
 */
import { createHash } from "node:crypto";
import type { RunEntryType } from "../../api/named/runs.ts";
import type { CallHeader } from "../calls/call-header.ts";
import { NO_SCHEDULE, type ScheduleTable, withCall } from "../schedules/schedule-table.ts";

/** The version of these rows. */
export const RUN_FORMAT = 1;
/** Built-in scheduled action. It is due while a run is open, so that the agent wakes after a crash. */
export const RESUME = "\0resume";
/** Built-in action: cancels the run that its header names. */
export const CANCEL = "\0cancel";
/** The id of the scheduled {@link RESUME}. */
const RESUME_ID = -2;
/** MessagePack's empty array. */
const NO_ARGUMENTS = Uint8Array.of(0x90);

/** A run. It is small, because a loaded agent has all of its records in memory. */
export interface RunRecord {
  readonly format: number;
  readonly id: string;
  readonly action: string;
  /** Recognizes its call: see `originOf`. */
  readonly origin: string;
  /** A `finished` run keeps its result for its own message, which a crash has left in the mailbox. */
  readonly status: "open" | "retrying" | "failed" | "cancelled" | "finished";
  /** ms since the epoch. */
  readonly startedMs: number;
  readonly updatedMs: number;
  readonly failures: number;
  /** The length of its history, unless it is open. */
  readonly entries: number;
  /** It was called one-way or by a schedule. */
  readonly isOneWay: boolean;
  /** Ends the keys of its calls. Release 0.2.0 put the number of earlier failures there. */
  readonly keySuffix: number;
  readonly isCancelled?: boolean | undefined;
  readonly scheduleId?: number | undefined;
  /** A digest of the arguments, if the caller chose its key. */
  readonly request?: string | undefined;
  /** A summary of its last error. */
  readonly error?: string | undefined;
  /** When it may be deleted, ms since the epoch. Without it, it stays until it is replayed or cancelled. */
  readonly expiresMs?: number | undefined;
}

/** The call that began a run. */
export interface RunCall {
  readonly args: unknown[];
  readonly header: CallHeader | undefined;
  readonly originId: string;
  /** Only once it has `finished`. */
  readonly result?: unknown;
}

/** How an awaited operation has ended: with an `error` (see `stored-errors.ts`), encoded `bytes`, or a primitive `value`. */
export interface Outcome {
  value?: unknown;
  bytes?: Uint8Array | undefined;
  error?: Uint8Array | undefined;
}

/** One thing that an action has awaited. */
export interface Entry extends Outcome {
  readonly position: number;
  /** The position of the step or tool that it is inside of; −1 for none. */
  readonly parent: number;
  readonly type: RunEntryType;
  readonly name: string;
  /** The same for every attempt. A call that left before its action was a run has none. */
  id?: string | undefined;
  /** A digest of what was asked, which tells concurrent calls of one action apart. */
  request?: string | undefined;
  /** ms since the epoch. */
  startedMs: number;
  endedMs?: number | undefined;
  /** How long the attempt had run when this began, ms. */
  elapsedMs: number;
  attempts: number;
  /** Among its siblings, from 1: when the action got its outcome. Without it, it has to run (again). */
  order?: number | undefined;
  /** The outcomes up to this `order` are final, because the action had them when it began this effect. */
  seen?: number | undefined;
  /** Its own outcome is final. */
  isFinal?: boolean | undefined;
  /** The called agent has answered that it changed nothing. */
  isUnchanged?: boolean | undefined;
  /** A tool that has changed the transaction, and so runs in every replay. */
  isRepeated?: boolean | undefined;
}

/** A run as its rows have it. */
export interface StoredRun {
  readonly record: RunRecord;
  readonly call: RunCall;
  readonly entries: Entry[];
}

/** Whether an operation may change something outside its action's transaction. */
export function isEffect(type: RunEntryType): boolean {
  return type === "step" || type === "tool" || type === "call" || type === "request";
}

/** A short hash that is safe in URLs and headers. */
export function digestOf(data: string | Uint8Array): string {
  return createHash("sha256").update(data).digest("base64url").slice(0, 22);
}

/** The schedule of an agent that has runs or none, of which one is open since `openMs` (since the epoch) or none. */
export function withRuns(table: ScheduleTable, hasRuns: boolean, openMs?: number): ScheduleTable {
  const calls = table.calls.filter(({ id }) => id !== RESUME_ID);
  if (!hasRuns && calls.length === 0 && table.lastId === 0) return NO_SCHEDULE;
  const next = { ...table, calls, hasRuns };
  if (openMs === undefined) return next;
  const resume = { id: RESUME_ID, action: RESUME, args: NO_ARGUMENTS, everyMs: 0, failures: 0 };
  return withCall(next, { ...resume, dueMs: openMs });
}
