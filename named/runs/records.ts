/**
 * What is stored of runs: rows of their agent, which commit while the action is still running.
 *
 *   table      key             value
 *   #runs      id              RunRecord
 *   #history   id              RunCall
 *   #history   id + position   Entry
 *
 * Optional fields are added without a new format if the previous release can continue a run while it ignores them.
 * The agent's schedule says whether there are any, so an agent without runs never reads these tables.
 */
import { createHash } from "node:crypto";
import type { ErrorReply } from "../../api/named/call.ts";
import type { RunEntryType } from "../../api/named/runs.ts";
import type { CallHeader } from "../calls/call-header.ts";
import {
  NO_SCHEDULE,
  type ScheduleEntry,
  type ScheduleTable,
  withCall,
} from "../schedules/schedule-table.ts";

/** The version of these rows. */
export const RUN_FORMAT = 1;
/** Built-in scheduled action. It is due while a run is open, so that the agent wakes after a crash. */
export const RESUME = "\0resume";
/** Built-in action: cancels the run that its header names. */
export const CANCEL = "\0cancel";
/** The ids of the scheduled {@link RESUME} that continues a run, and of the one that deletes an absent agent. */
const RESUME_ID = -2;
const PURGE_ID = -3;
/** MessagePack's empty array. */
const NO_ARGUMENTS = Uint8Array.of(0x90);

/** A run. It is small, because a loaded agent has all of its records in memory. */
export interface RunRecord {
  readonly format: number;
  readonly id: string;
  readonly action: string;
  /** Recognizes its call: see `originOf`. */
  readonly origin: string;
  /**
   * A `finished` record keeps a result for a call that may come again, or says that an interrupting call has been
   * judged (`verdicts.ts`).
   */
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
  /** Set while it is suspended: when it has to be replayed, ms since the epoch. */
  readonly wakeMs?: number | undefined;
  /** It has been suspended, so its caller may have been told to ask again. */
  readonly wasSuspended?: boolean | undefined;
  /** The turn of its own message has ended, so that message cannot come again. */
  readonly isMessageTaken?: boolean | undefined;
  /** When the kind's `deadlineMs` ends this attempt, ms since the epoch. */
  readonly deadlineAtMs?: number | undefined;
  /** This attempt has been given MESH_DEADLINE. */
  readonly isPastDeadline?: boolean | undefined;
  /** Its agent did not exist when this attempt began. */
  readonly isFirst?: boolean | undefined;
  /** The version and a digest of the state that its last failed attempt began with. */
  readonly state?: readonly [version: number, digest: string] | undefined;
  /** The action of the call that has cancelled it. */
  readonly cancelledBy?: string | undefined;
  /** Its cancellation hit what may have been a compensation. Only an operator continues it. */
  readonly isCompensationCut?: boolean | undefined;
}

/** The call that began a run. */
export interface RunCall {
  readonly args: unknown[];
  readonly header: CallHeader | undefined;
  readonly originId: string;
  /** Only once it has `finished`. */
  readonly result?: unknown;
  /** Only for a child that has failed: the answer for a parent that has not had it. */
  readonly errorReply?: ErrorReply;
}

/** The call that an entry has sent to another agent. */
export interface ChildRef {
  readonly agent: string;
  readonly action: string;
  /** The idempotency key, if the program chose one. */
  readonly key?: string | undefined;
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
  /** A step or tool that has changed the transaction, and so runs in every replay. */
  isRepeated?: boolean | undefined;
  /** When a sleep, a step's back-off or a call's `timeoutMs` ends, ms since the epoch. */
  dueMs?: number | undefined;
  /** The attempts of a step that have failed since it last began. */
  failedAttempts?: number | undefined;
  child?: ChildRef | undefined;
  /** The child's agent has reported that it has stored the child. If it no longer knows the child, that was deleted. */
  wasChildStored?: boolean | undefined;
  /** The keys of the agents that `all` has selected, until it has its result. A replay calls the same agents. */
  selection?: readonly string[] | undefined;
  /** The child has been told to stop, or is about to be. */
  isStopping?: boolean | undefined;
  /** How many children of this entry have been stopped. Each has had another key. */
  stops?: number | undefined;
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

/** The id of the run of a call that has an idempotency key or a ticket. */
export function keyedRunId(agent: string, action: string, key: string): string {
  return digestOf(JSON.stringify([agent, action, key]));
}

/** The schedule of an agent that has runs or none, of which one is `open` or none. */
export function withRuns(table: ScheduleTable, hasRuns: boolean, open?: RunRecord): ScheduleTable {
  const calls = table.calls.filter(({ id }) => id !== RESUME_ID && id !== PURGE_ID);
  if (!hasRuns && calls.length === 0 && table.lastId === 0) return NO_SCHEDULE;
  const next = { ...table, calls, hasRuns };
  if (open === undefined) return next;
  const resume = resumeAt(RESUME_ID, open.wakeMs ?? open.startedMs);
  return withCall(next, open.wakeMs === undefined ? resume : { ...resume, holdsOthers: true });
}

/** The schedule of an agent that, as of `revision`, only keeps these records. It is deleted when they have all expired. */
export function withAbsence(
  table: ScheduleTable,
  revision: number,
  records: readonly RunRecord[],
): ScheduleTable {
  const absent = { ...withRuns(table, true), absentAt: revision };
  const lastMs = Math.max(...records.map(({ expiresMs = Number.POSITIVE_INFINITY }) => expiresMs));
  return Number.isFinite(lastMs) ? withCall(absent, resumeAt(PURGE_ID, lastMs + 1)) : absent;
}

function resumeAt(id: number, dueMs: number): ScheduleEntry {
  return { id, action: RESUME, args: NO_ARGUMENTS, everyMs: 0, failures: 0, dueMs };
}
