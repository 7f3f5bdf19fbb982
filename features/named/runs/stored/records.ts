/**
 * What is stored of runs: rows of their agent, which commit while the action is still running.
 *
 *   table      key             value
 *   #runs      id              RunRecord
 *   #history   id              RunCall
 *   #history   id + position   Entry, for an awaited operation or a signal
 *
 * Optional fields are added without a new format if the previous release can continue a run while it ignores them.
 * The agent's schedule says whether there are any, so an agent without runs never reads these tables.
 */
import { hash } from "node:crypto";
import type { ErrorReply } from "../../../../base/api/named/call.ts";
import type { RunEntryType } from "../../../../base/api/named/runs.ts";
import type { CallHeader } from "../../calls/call-header.ts";
import {
  NO_SCHEDULE,
  type ScheduleEntry,
  type ScheduleTable,
  withCall,
} from "../../schedules/schedule-table.ts";

/**
 * The version of these rows. In a run of format 1, steps may change the transaction, as tools may. Format 3 adds the
 * status `ordinary`, `input`, `sealed`, `fields` and `reads`, and marks for what a step's result or error has lost.
 */
export const RUN_FORMAT = 3;
/** Limits on the history of one run, which is read whole for a replay. */
export const MAX_ENTRIES = 100_000;
export const MAX_HISTORY_BYTES: number = 64 * 1024 * 1024;
/** Limit on the history that is kept of an ordinary action, bytes. Beyond it, the action cannot run again. */
export const MAX_ORDINARY_BYTES: number = 32 * 1024 * 1024;
/** Limit on one outcome, which has to fit into a commit, bytes. */
export const MAX_OUTCOME_BYTES: number = 15 * 1024 * 1024;
/** A sleep of at least this long makes its action a run, ms. */
export const LONG_SLEEP_MS = 60_000;
/** The `parent` of a signal's entry, which is in no action's or step's order of outcomes. */
export const SIGNALS = -2;
/** Built-in scheduled action. It is due while a run is open, so that the agent wakes after a crash. */
export const RESUME = "\0resume";
/** Built-in action: cancels the run that its header names. */
export const CANCEL = "\0cancel";
/**
 * The schedule ids of two {@link RESUME} calls: one continues a run, and the other deletes an agent that is stored only
 * for its runs, once those have expired.
 */
const RESUME_ID = -2;
const PURGE_ID = -3;
/** MessagePack's empty array. */
const NO_ARGUMENTS = Uint8Array.of(0x90);

/** The stored summary of a run. It must stay small, because a loaded agent keeps all such records in memory. */
export interface RunRecord {
  readonly format: number;
  readonly id: string;
  readonly action: string;
  /** The id that all deliveries of the run's call share. See `originOf`. */
  readonly origin: string;
  /**
   * A `finished` record is kept for one of two reasons: it has the result for a call that may be delivered again, or it
   * notes that an interrupting call has cancelled a run (`verdicts.ts`). An `ordinary` record is of no run: it has the
   * history of an ordinary action without its arguments, and only a copy of that action's call continues it.
   */
  readonly status: "open" | "retrying" | "failed" | "cancelled" | "finished" | "ordinary";
  /** The history of an ordinary action has exceeded {@link MAX_ORDINARY_BYTES}, and lacks its later entries. */
  readonly isIncomplete?: boolean | undefined;
  /** When the run started, and (`updatedMs`) when an attempt last ended, ms since the epoch. */
  readonly startedMs: number;
  readonly updatedMs: number;
  readonly failures: number;
  /** The number of entries in the run's history. Not kept up to date while the run is open. */
  readonly entries: number;
  /** For a run that waits for a retry: how many signals it has not received, and the bytes of its history. */
  readonly waitingSignals?: number | undefined;
  readonly bytes?: number | undefined;
  /** Whether the run was started by a one-way call or by a scheduled call. */
  readonly isOneWay: boolean;
  /**
   * The suffix of the idempotency keys of the run's calls. For a run with rows in `#steps`, it is the number of
   * earlier failures.
   */
  readonly keySuffix: number;
  readonly isCancelled?: boolean | undefined;
  /** How often the action is to get MESH_CANCELLED. Undefined for once. */
  readonly cancellations?: number | undefined;
  /** The `cancelNumber` of the operator's latest repeated cancellation. */
  readonly cancelNumber?: number | undefined;
  /** `ctx.now()` before the action's first outcome, if the action has read it. */
  readonly dateMs?: number | undefined;
  readonly scheduleId?: number | undefined;
  /** A digest of the call's arguments. Set only if the caller chose the idempotency key. */
  readonly request?: string | undefined;
  /** A summary of the run's last error. */
  readonly error?: string | undefined;
  /** The code of that error, if it is a MeshError. Not every failed run has it. */
  readonly errorCode?: string | undefined;
  /**
   * When the run may be deleted, ms since the epoch. If undefined, the run is kept until it is replayed or cancelled.
   */
  readonly expiresMs?: number | undefined;
  /** Set while the run is suspended: when it must be replayed, ms since the epoch. */
  readonly wakeMs?: number | undefined;
  /**
   * Whether the run has ever been suspended, or its parent was suspended for lack of rows or told that the run is
   * stored. If so, the parent may ask again later.
   */
  readonly wasSuspended?: boolean | undefined;
  /** Whether the turn of the message that started the run has ended, so that this message cannot be delivered again. */
  readonly isMessageTaken?: boolean | undefined;
  /** When the kind's `deadlineMs` ends this attempt, ms since the epoch. */
  readonly deadlineAtMs?: number | undefined;
  /** Whether the current attempt has already been interrupted with MESH_DEADLINE. */
  readonly isPastDeadline?: boolean | undefined;
  /** Whether the agent did not exist yet when the current attempt began. */
  readonly isFirst?: boolean | undefined;
  /** The kind's version, and a digest of the agent's state, at the start of the run's last failed attempt. */
  readonly state?: readonly [version: number, digest: string] | undefined;
  /** The action of the interrupting call that cancelled the run. */
  readonly cancelledBy?: string | undefined;
  /**
   * Whether the cancellation rejected a step that may have been compensating for a failure. Only an operator can
   * continue such a run.
   */
  readonly isCompensationCut?: boolean | undefined;
  /** The hash of the action's code at the run's start or latest suspension. */
  readonly codeHash?: string | undefined;
  /** At that suspension: the kind's version, `entries`, and a digest of the live state, if the action had used it. */
  readonly waitState?: readonly [version: number, entries: number, digest: string] | undefined;
  /** The secret seed of `ctx.random`. A run of format 1 has one only once it has drawn a number. */
  readonly seed?: string | undefined;
  /** The ids of scheduled calls that a failure has left to the run's next attempt, ascending. */
  readonly scheduleIds?: readonly IdRange[] | undefined;
}

/** The ids above `after`, up to and including `last`. */
export type IdRange = readonly [after: number, last: number];

/** A short digest of each field of a state. */
export type FieldDigests = readonly (readonly [field: string, digest: string])[];

/** The call that began a run. */
export interface RunCall {
  readonly args: unknown[];
  /** The encoded output of the action's `input` schema, or "argument" if it equals the argument. */
  readonly input?: Uint8Array | "argument" | undefined;
  /** For a failed run: the agent's state when its steps finished. See `retry-check.ts`. */
  readonly fields?: FieldDigests | undefined;
  readonly header: CallHeader | undefined;
  readonly originId: string;
  /** If the action was an ordinary one: its `args`, `input` and `header`, encrypted. See `ordinary/sealed-calls.ts`. */
  readonly sealed?: {
    readonly keyId: string;
    readonly nonce: Uint8Array;
    readonly bytes: Uint8Array;
    readonly tag: Uint8Array;
  };
  /** The action's result. Set only when the run's status is `finished`. */
  readonly result?: unknown;
  /** Set only for a failed run that another run called: the error reply, kept in case that parent run asks again. */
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

/** What a run of format 1 has stored of a step that changed the transaction: see `changes/run-1-changes.ts`. */
interface FormerFields {
  /** The step or tool has succeeded, and has made a change. */
  isRepeated?: boolean | undefined;
  /** The changes of all its attempts, of the failed ones so far, and of the steps that overlapped it. */
  changes?: Uint8Array | undefined;
  failures?: { readonly changes: Uint8Array | undefined } | undefined;
  jointChanges?: Uint8Array | undefined;
}

/** One thing that an action has awaited, or a signal. A signal's `id` is its key. */
export interface Entry extends Outcome, FormerFields {
  readonly position: number;
  /** The position of the step or tool inside which this operation ran; −1 if the action awaited it directly. */
  readonly parent: number;
  readonly type: RunEntryType;
  readonly name: string;
  /** The operation's id, which is the same in every attempt. A call that is kept in custody has none. */
  id?: string | undefined;
  /** A digest of what was asked, which tells concurrent calls of one action apart. */
  request?: string | undefined;
  /** When the operation started and (`endedMs`) ended, ms since the epoch. */
  startedMs: number;
  endedMs?: number | undefined;
  /** `ctx.now()` after this outcome, and (`innerDateMs`) at the start of this step or tool, if the code has read it. */
  dateMs?: number | undefined;
  innerDateMs?: number | undefined;
  /** How long the attempt had been running when this operation began, ms. */
  elapsedMs: number;
  attempts: number;
  /**
   * The order in which the action got this outcome, counted from 1 among entries with the same parent. Undefined if the
   * operation has to run, or run again.
   */
  order?: number | undefined;
  /**
   * The `order` of the last outcome that the action had received when it began this effect. Outcomes up to that one are
   * final.
   */
  seen?: number | undefined;
  /**
   * Whether this entry's outcome is final, which means that a retry of the run replays it instead of running the
   * operation again.
   */
  isFinal?: boolean | undefined;
  /** The called agent has answered that it changed nothing. */
  isUnchanged?: boolean | undefined;
  /** The fields of the state that were read inside this step or tool, or inside one around it. */
  reads?: readonly string[] | undefined;
  /** What a tool has changed in the action's transaction: see `changes/stored-changes.ts`. */
  changeList?: Uint8Array | undefined;
  /** A signal's encoded value. Removed when the signal becomes a dead letter. */
  payload?: Uint8Array | undefined;
  /** The names of the signals that a `receive` takes. */
  awaits?: readonly string[] | undefined;
  /** When a sleep, a step's back-off or the `timeoutMs` of a call or `receive` ends, ms since the epoch. */
  dueMs?: number | undefined;
  /** How many attempts of a step have failed in its current series of retries. */
  failedAttempts?: number | undefined;
  child?: ChildRef | undefined;
  /** The agent that may have been sent this delegated task, unless that is a `child`. */
  assignedTo?: string | undefined;
  /** The key of a request to services, kept until the request has an outcome. */
  requestKey?: { readonly id: string; readonly createdMs: number } | undefined;
  /**
   * Whether the child's agent has reported that it stored the child run. If that agent later does not know the child,
   * the child was deleted.
   */
  wasChildStored?: boolean | undefined;
  /**
   * The keys of the agents that `all` has selected, kept until `all` has its result, so that a replay calls the same
   * agents.
   */
  selection?: readonly string[] | undefined;
  /** The child has been told to stop, or is about to be. */
  isStopping?: boolean | undefined;
  /** How many children of this entry have been cancelled. Each new child gets a different idempotency key. */
  stops?: number | undefined;
}

/** A run as read from its table rows. */
export interface StoredRun {
  readonly record: RunRecord;
  readonly call: RunCall;
  readonly entries: Entry[];
}

/** Whether a record is that of a run that can still continue. The others only answer a copy of a call. */
export function isOfRun({ status }: RunRecord): boolean {
  return status !== "finished" && status !== "ordinary";
}

/** Whether an operation may change something outside its action's transaction. */
export function isEffect(type: RunEntryType): boolean {
  return type === "step" || type === "tool" || type === "call" || type === "request";
}

/** Whether an entry is a `receive` that has got a signal. Its `value` is the position of the signal's entry. */
export function isReceipt({ type, order, value }: Entry): boolean {
  return type === "receive" && order !== undefined && value !== undefined;
}

/** Whether a retry gets this outcome again, if an effect has followed the outcomes up to `actedOn`. */
export function isKept({ order, isFinal }: Entry, actedOn: number): boolean {
  return order !== undefined && (order <= actedOn || isFinal === true);
}

/** Whether this step or tool has changed the transaction. */
export function hasChanges({ changeList, isRepeated, changes, failures }: Entry): boolean {
  return isRepeated === true || (changeList ?? changes ?? failures?.changes) !== undefined;
}

/** A short hash that is safe in URLs and headers. */
export function digestOf(data: string | Uint8Array): string {
  return hash("sha256", data, "base64url").slice(0, 22);
}

/** The id of the run of a call that has an idempotency key or a ticket. */
export function keyedRunId(agent: string, action: string, key: string): string {
  return digestOf(JSON.stringify([agent, action, key]));
}

/**
 * Updates a schedule for the agent's runs: sets `hasRuns`, and schedules a {@link RESUME} for the `open` run, if there
 * is one.
 */
export function withRuns(table: ScheduleTable, hasRuns: boolean, open?: RunRecord): ScheduleTable {
  const calls = table.calls.filter(({ id }) => id !== RESUME_ID && id !== PURGE_ID);
  if (!hasRuns && calls.length === 0 && table.lastId === 0 && !table.importStage)
    return NO_SCHEDULE;
  const next = { ...table, calls, hasRuns };
  if (open === undefined) return next;
  const resume = resumeAt(RESUME_ID, open.wakeMs ?? open.startedMs);
  return withCall(next, open.wakeMs === undefined ? resume : { ...resume, holdsOthers: true });
}

/**
 * The schedule of an agent that does not exist at `revision`, and is stored only to keep these run records. The
 * schedule deletes the agent when all of them have expired, but not before `earliestMs`.
 */
export function withAbsence(
  table: ScheduleTable,
  revision: number,
  records: readonly RunRecord[],
  earliestMs = 0,
): ScheduleTable {
  const absent = { ...withRuns(table, true), absentAt: revision };
  const lastMs = Math.max(...records.map(({ expiresMs = Number.POSITIVE_INFINITY }) => expiresMs));
  return Number.isFinite(lastMs)
    ? withCall(absent, resumeAt(PURGE_ID, Math.max(lastMs + 1, earliestMs)))
    : absent;
}

function resumeAt(id: number, dueMs: number): ScheduleEntry {
  return { id, action: RESUME, args: NO_ARGUMENTS, everyMs: 0, failures: 0, dueMs };
}
