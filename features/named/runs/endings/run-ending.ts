/** What becomes of a run's rows in the transaction that ends its turn. */

import { coordinatorOfName } from "../../../../actors/thread/addresses.ts";
import {
  describeError,
  summaryOf,
  thrownMessage,
} from "../../../../base/api/actor/error-details.ts";
import { MeshError } from "../../../../base/api/actor/errors.ts";
import type { Clock } from "../../../../base/api/actor/ports.ts";
import { agentOf, type Call } from "../../../../base/api/named/call.ts";
import { RESEND_WINDOW_MS } from "../../../../base/api/named/client-port.ts";
import { withoutSecrets } from "../../../../base/api/secrets/error-copy.ts";
import { wallNowMs } from "../../../../base/platform/clock.ts";
import { callOf, fieldsOf } from "../../calls/call-header.ts";
import { errorReply } from "../../calls/calls.ts";
import { RESET } from "../../calls/protocol.ts";
import { NO_SCHEDULE } from "../../schedules/schedule-table.ts";
import { deadLetterCall, fitsDeadLetter } from "../../schedules/scheduled-letters.ts";
import { isOneWay } from "../../stores/store-outages.ts";
import type { Transaction } from "../../transaction.ts";
import { reserveScheduleIds } from "../changes/schedule-ids.ts";
import { noticeMessage, REQUEST_PRIORITY } from "../child-protocol.ts";
import { fieldDigestsFor } from "../retry-check.ts";
import type { Run } from "../run.ts";
import { hasExpired, KeptRuns, keyOf, originOfCall } from "../stored/kept-runs.ts";
import {
  CANCEL,
  type Entry,
  isEffect,
  keyedRunId,
  RESUME,
  RUN_FORMAT,
  type RunCall,
  type RunRecord,
  withAbsence,
  withRuns,
} from "../stored/records.ts";
import type { LogParts, RunLog } from "../stored/run-log.ts";
import { RunRows } from "../stored/run-rows.ts";
import { findVerdict } from "../stored/verdicts.ts";
import { deadLetterSignals, renewSignalKeys } from "./signal-ending.ts";

/** How often a purge is retried while records are kept past their date, ms. */
const PURGE_AGAIN_MS = 3_600_000;
/**
 * How long a failed run with an idempotency key is kept, ms. It matches the time for which that key's result would be
 * kept.
 */
export const KEY_MS: number = 2 * 86_400_000;
/**
 * How long an ended run is kept if another run called it, or if the message that started it may still be delivered, ms.
 */
const AWAITED_MS = 7 * 86_400_000;
const MAX_ERROR_BYTES = 600;
/** Maximum characters kept of a failed run's error message. The mesh's own messages end with their fix. */
const MAX_MESSAGE_LENGTH = 300;

const CUT_ADVICE =
  " during what may be a refund; `runs replay` finishes that, and `runs cancel` gives it up";

/** What follows a run's failure: a retry of its scheduled call, a dead letter, or nothing. */
export type Fate = "retry" | "dead letter" | "none";

/** How the last transaction of a turn changes the agent's run records. Outdated records are deleted in any case. */
export interface RunChange {
  /**
   * The id of the turn's own run. Its record is replaced by `next`, or removed if there is no `next`. The caller writes
   * its table rows.
   */
  readonly id?: string | undefined;
  readonly next?: RunRecord | undefined;
  /** The record of an interrupting call (see `verdicts.ts`), to be deleted in the same commit. */
  readonly verdict?: RunRecord | undefined;
  /** The record that has kept the keys of a reset agent, to be deleted because the agent exists again. */
  readonly reset?: RunRecord | undefined;
  /** The agent did not exist before, and this transaction does not create it. */
  readonly staysAbsent?: boolean | undefined;
}

/** Applies a {@link RunChange} when `last` commits. */
export function updateRuns(parts: LogParts, last: Transaction, change: RunChange): void {
  const { activation } = last;
  const { id, next, verdict, reset, staysAbsent } = change;
  activation.runs ??= new KeptRuns();
  const { runs } = activation;
  const { clock } = parts.thread.ports;
  const gone = new Set(runs.outdated(last.newSchedule, clock, id, next !== undefined));
  // A run's waiting signals must become dead letters, so such a run is deleted in a later turn, which can read them.
  for (const record of [...gone].filter(({ waitingSignals }) => waitingSignals)) {
    const header = { run: record.id, failures: record.failures, isOutdated: true };
    gone.delete(record);
    sendAtCommit(parts, last, callOf(activation.name, header, CANCEL, []));
  }
  if (verdict !== undefined) gone.add(verdict);
  if (reset !== undefined) gone.add(reset);
  const mayChangeExistence = staysAbsent || activation.isAbsent || runs.open?.isFirst;
  if (id === undefined && gone.size === 0 && !activation.isAbsent) return;
  // The agent may begin or cease to exist, so its index fields in the store must be written again or removed.
  if (mayChangeExistence) activation.fields = undefined;
  const rows = new RunRows(parts, last);
  for (const record of gone) rows.delete(record);
  const others = runs.byId.size - gone.size - Number(runs.byId.has(id as string));
  const open = runs.open?.id === id ? undefined : runs.open;
  const schedule = last.newSchedule ?? activation.schedule;
  if (!staysAbsent || activation.subscribers?.byId.size) {
    const nextOpen = next?.status === "open" ? next : open;
    last.newSchedule = withRuns(schedule, others > 0 || next !== undefined, nextOpen);
  } else if (others === 0 && next === undefined) last.isDestroying = true;
  else {
    const kept = [...runs.byId.values()].filter((each) => each.id !== id && !gone.has(each));
    last.newSchedule = withAbsence(
      schedule,
      activation.revision + 1,
      next ? [...kept, next] : kept,
      earliestPurgeMs(kept, clock),
    );
  }
  last.whenCommitted(() => {
    for (const record of gone) runs.delete(record.id);
    if (next !== undefined) runs.set(next);
    else if (id !== undefined) runs.delete(id);
  });
}

/** After a step of the wall clock, records are kept past their date. A purge that was due at once would repeat endlessly. */
function earliestPurgeMs(kept: readonly RunRecord[], clock: Clock): number {
  const nowMs = wallNowMs(clock);
  const isHeld = (record: RunRecord): boolean =>
    record.expiresMs !== undefined && record.expiresMs <= nowMs && !hasExpired(record, clock);
  return kept.some(isHeld) ? nowMs + PURGE_AGAIN_MS : 0;
}

/**
 * Called when an action has succeeded. Deletes its run's history, if any, and the agent's expired runs, in the
 * transaction `last`.
 */
export function finishRun(parts: LogParts, last: Transaction, result: unknown): void {
  const { activation, action, kind } = last;
  const run = last.run as Run | undefined;
  const log = run?.storage.log?.isStored ? run.storage.log : undefined;
  if (run !== undefined) tellParent(parts, last, run);
  if (run !== undefined && kind.signals !== undefined && log !== undefined) {
    deadLetterSignals(parts, last, run.id, run.signals.waiting);
    if (!last.isDestroying) renewSignalKeys(parts, last, run.signals.all);
  }
  if (last.isDestroying) {
    const mayRepeat = run?.awaitsMessage || keyOf(last.header) !== undefined;
    if (mayRepeat) last.rowWrites = undefined;
    if (mayRepeat || last.leavesAbsentRecord) leaveAbsentRecord(parts, last, result);
    return;
  }
  const verdict = kind.interrupts?.has(action)
    ? findVerdict(activation.runs, originOfCall(last, action))
    : undefined;
  if (run === undefined || log === undefined) {
    const staysAbsent = action === RESUME && activation.isAbsent;
    const { runs, isAbsent } = activation;
    if (!runs?.byId.size) return;
    const isCreated = isAbsent && !staysAbsent;
    const reset = isCreated
      ? [...runs.byId.values()].find((each) => each.action === RESET)
      : undefined;
    updateRuns(parts, last, { verdict, reset, staysAbsent });
    return;
  }
  const { id } = log.record;
  new RunRows(parts, last).delete({ id, entries: run.size });
  log.legacy?.delete(last);
  const next = run.awaitsMessage ? writeResult(parts, last, result, AWAITED_MS) : undefined;
  updateRuns(parts, last, { id, next, verdict });
}

/** Writes the `finished` record that answers the next copy of the transaction's call. */
function writeResult(
  parts: LogParts,
  last: Transaction,
  result: unknown,
  keepMs: number,
): RunRecord {
  const { activation, action, header } = last;
  const run = last.run as Run | undefined;
  const nowMs = wallNowMs(parts.thread.ports.clock);
  const origin = originOfCall(last, action);
  const isOneWay = run?.storage.log?.record.isOneWay === true;
  const record: RunRecord = {
    id: run?.id ?? keyedRunId(activation.name, action, keyOf(header) as string),
    format: RUN_FORMAT,
    action,
    origin,
    status: "finished",
    isOneWay,
    startedMs: nowMs,
    updatedMs: nowMs,
    failures: 0,
    entries: 0,
    keySuffix: 0,
    isCancelled: run?.cancellation.isDelivered,
    request: last.argumentsDigest,
    expiresMs: nowMs + keepMs,
  };
  const kept = isOneWay ? undefined : result;
  const call = { args: [], header: undefined, originId: origin, result: kept };
  new RunRows(parts, last).write(record, call);
  return record;
}

/**
 * For a call that destroys its agent: keeps the call's result and the transaction's rows for as long as a key lasts, so
 * that a copy of a call does not create the agent and run again.
 */
function leaveAbsentRecord(parts: LogParts, last: Transaction, result: unknown): void {
  const { activation } = last;
  const { idempotencyKey, ticket } = fieldsOf(last.header);
  // A one-way call's ticket is kept for two windows.
  const keepMs = idempotencyKey === undefined && ticket ? 2 * RESEND_WINDOW_MS : KEY_MS;
  const record = writeResult(parts, last, result, keepMs);
  last.newSchedule = withAbsence(NO_SCHEDULE, activation.revision + 1, [record]);
  last.leavesAbsentRecord = true;
  last.whenCommitted(() => {
    activation.runs = new KeptRuns();
    activation.runs.set(record);
  });
}

/**
 * Notifies the parent run that this child has ended. A parent that was told to wait would otherwise ask again only when
 * the child's sleep was due to end.
 */
function tellParent(parts: LogParts, last: Transaction, run: Run): void {
  const { parentRun, address } = fieldsOf(run.transaction.header);
  const isUnheard = run.storage.log?.record.wasSuspended && isOneWay(parts.thread, last.cell);
  if (!isUnheard || parentRun === undefined || address === undefined) return;
  sendAtCommit(parts, last, noticeMessage(address, parentRun));
}

function sendAtCommit({ thread }: LogParts, last: Transaction, message: Call): void {
  last.addSend({
    target: coordinatorOfName(thread.view.topology, agentOf(message)),
    message,
    options: { durable: thread.journal !== undefined, priority: REQUEST_PRIORITY },
    bytes: thread.codec.encode(message, "message"),
    isTuple: false,
  });
}

/** Keeps an idle run open without a turn, until `wakeMs` (since the epoch). */
export function suspendRun(parts: LogParts, last: Transaction, run: Run, wakeMs: number): void {
  const log = run.storage.log as RunLog;
  const next: RunRecord = {
    ...log.record,
    wakeMs,
    wasSuspended: true,
    isMessageTaken: !run.awaitsMessage,
    entries: run.size,
  };
  log.keep(last, next);
  updateRuns(parts, last, { id: next.id, next });
}

/** Whether an action has ended with its cancellation, which is not retried. */
export function isCancellation(run: Run | undefined, error: unknown): boolean {
  if (run?.cancellation.isCancelled !== true || Object(error).code !== "MESH_CANCELLED")
    return false;
  // In the replay of a compensation, the error is that of a call whose agent remembers the cancellation.
  return !run.cancellation.isUndone;
}

/**
 * Whether a failure needs an operator, because the runtime has refused a run's code or a cancellation has cut off a
 * compensation. An ordinary action is then kept as a failed run too.
 */
export function needsOperator(run: Run, error: unknown): boolean {
  return (run.isRun && run.departure !== undefined) || cutCompensation(run, error) !== undefined;
}

/**
 * Detects an uncaught cancellation that rejected a step or call which began after a caught failure. That may have been a
 * compensation, such as a refund. Returns the cancellation's entry followed by the rejected entries, or else undefined.
 */
function cutCompensation(run: Run, error: unknown): Entry[] | undefined {
  if (!isCancellation(run, error)) return undefined;
  const { entries } = run.history;
  const mark = entries.findLast(({ type, order, seen }) => type === "cancel" && order && seen);
  if (mark === undefined) return undefined;
  const markOrder = mark.order as number;
  const later = entries.filter(({ order = 0, seen = 0 }) => Math.max(order, seen) > markOrder);
  const rejected = later.filter(({ order, seen, error }) => error !== undefined && order === seen);
  // Any other effect after the cancellation shows that the action has caught it.
  if (later.some((entry) => isEffect(entry.type) && !rejected.includes(entry))) return undefined;
  const failure = entries.find(({ error, order = markOrder }) => error && order < markOrder);
  const isCut = (entry: Entry): boolean =>
    isEffect(entry.type) && failure !== undefined && entry.position > failure.position;
  return rejected.some(isCut) ? [mark, ...rejected] : undefined;
}

/**
 * What follows the failure of a run that is not a scheduled call. If no caller learns of the failure, the run becomes a
 * dead letter, so that an operator does.
 */
export function fateOf(run: Run, error: unknown, hasCaller: boolean): Fate {
  if (needsOperator(run, error)) return "dead letter";
  if (!run.isRun || isCancellation(run, error)) return "none";
  const { idempotencyKey, parentRun, isOrdinaryCall } = fieldsOf(run.transaction.header);
  // The parent assumes that the child was cancelled cleanly, and would never learn that the child's compensation
  // failed.
  if (parentRun !== undefined && run.cancellation.isCancelled) return "dead letter";
  const isRetriedByCaller =
    idempotencyKey !== undefined && !isOrdinaryCall && !run.storage.log?.record.isOneWay;
  // A run that was a dead letter before this attempt becomes a dead letter again.
  const wasDead = run.stored?.record.status === "failed" && !run.stored.record.expiresMs;
  return !wasDead && (hasCaller || isRetriedByCaller) ? "none" : "dead letter";
}

/** Keeps the history of an ordinary action that has failed, for as long as its call may be resent. */
export function failOrdinary(parts: LogParts, last: Transaction, run: Run): void {
  const log = run.storage.log as RunLog;
  const nowMs = run.wallMs();
  const expiresMs = nowMs + RESEND_WINDOW_MS;
  const record = { ...log.record, updatedMs: nowMs, entries: run.size, expiresMs };
  const mayRepeat = keyOf(run.transaction.header) !== undefined;
  const isNeeded = mayRepeat && (run.hasEffects || record.isIncomplete || record.isCancelled);
  if (isNeeded) log.keep(last, record);
  else new RunRows(parts, last).delete(record);
  const next = isNeeded ? record : undefined;
  updateRuns(parts, last, { id: record.id, next, staysAbsent: record.isFirst });
}

/**
 * Stores a failed run with the final outcomes of its history, for as long as a retry or a replay could start another
 * attempt.
 */
export function failRun(
  parts: LogParts,
  last: Transaction,
  run: Run,
  error: unknown,
  fate: Fate,
): void {
  const log = run.storage.log as RunLog;
  const nowMs = run.wallMs();
  const keepMs = fate === "none" ? keepMsOf(run) : Number.POSITIVE_INFINITY;
  const waiting = run.signals.untouched;
  const cut = cutCompensation(run, error);
  if (cut !== undefined) undoCancellation(run, cut);
  const isCancelled = isCancellation(run, error) && cut === undefined;
  const status = isCancelled ? "cancelled" : fate === "retry" ? "retrying" : "failed";
  const stored = withoutSecrets(error);
  const message = thrownMessage(stored, MAX_MESSAGE_LENGTH) + (cut === undefined ? "" : CUT_ADVICE);
  const record: RunRecord = {
    ...log.record,
    status,
    updatedMs: nowMs,
    failures: log.record.failures + 1,
    entries: run.size,
    error: summaryOf({ ...describeError(stored, MAX_ERROR_BYTES), message }),
    errorCode: error instanceof MeshError ? error.code : undefined,
    expiresMs: Number.isFinite(keepMs) ? nowMs + keepMs : undefined,
    state: hasSeenState(run) && keepMs > 0 ? run.stateMark() : log.record.state,
    isCompensationCut: cut !== undefined,
    waitingSignals: status === "retrying" ? waiting.length : undefined,
    bytes: status === "retrying" ? run.bytes : undefined,
    scheduleIds:
      keepMs > 0
        ? reserveScheduleIds(parts.codec, last, log.record.scheduleIds, run.tree.all)
        : undefined,
  };
  // Signals wait for a scheduled retry. Any other attempt may never come.
  const unreceived = status === "retrying" ? [] : waiting;
  for (const entry of unreceived) run.touch({ ...entry, payload: undefined });
  renewSignalKeys(parts, last, run.signals.all);
  if (keepMs > 0) log.keep(last, record, failedCall(parts, run, stored));
  else {
    new RunRows(parts, last).delete(record);
    log.legacy?.delete(last);
  }
  const counters = status === "failed" ? last.kind.counters.get(record.action) : undefined;
  if (counters !== undefined) last.whenCommitted(() => counters.failedRuns++);
  const next = keepMs > 0 ? record : undefined;
  updateRuns(parts, last, { id: record.id, next, staysAbsent: record.isFirst });
  tellParent(parts, last, run);
  if (fate === "dead letter") deadLetterRun(parts, last, run, record);
  // These follow the run's own letter, so that a replay of all letters finds the run open.
  deadLetterSignals(parts, last, record.id, unreceived);
}

function deadLetterRun(parts: LogParts, last: Transaction, run: Run, record: RunRecord): void {
  const { activation } = last;
  const header = { run: record.id, failures: record.failures };
  const letterOf = (args: unknown[]): Call => callOf(activation.name, header, record.action, args);
  // The dead letter shows the arguments only for the operator, so they may be left out. A replay uses the run's stored
  // ones.
  const letter = letterOf(run.storage.hasSecretArguments ? [] : run.storage.arguments());
  const fitting = fitsDeadLetter(parts.thread, letter) ? letter : letterOf([]);
  last.whenCommitted(() => deadLetterCall(parts.thread, activation.row, fitting));
}

/**
 * Lets a replay run the steps that a cancellation rejected. The cancellation's entry (`mark`) keeps a `seen` value, so
 * the run is not cancelled again.
 */
function undoCancellation(run: Run, [mark, ...rejected]: Entry[]): void {
  const seen = (mark.order as number) - 1;
  for (const entry of [mark, ...rejected]) {
    entry.order = undefined;
    entry.seen = entry === mark || entry.attempts > 0 ? seen : undefined;
    run.touch(entry);
  }
}

/**
 * A failed run's call, with what a later attempt needs to check the state, and for a child the error reply, which its
 * parent may ask for again. Undefined if that adds nothing to the stored call.
 */
function failedCall({ thread }: LogParts, run: Run, error: unknown): RunCall | undefined {
  const isChild = fieldsOf(run.transaction.header).parentRun !== undefined;
  const fields = hasSeenState(run) ? fieldDigestsFor(run, run.tree.all) : run.stored?.call.fields;
  if (run.isRun && !isChild && fields === undefined) return undefined;
  const reply = isChild && { errorReply: errorReply(error, thread.plan.maxPayloadBytes) };
  return { ...run.storage.call(), fields, ...reply };
}

/** Whether the run's history agrees with the agent's present state. Otherwise it was recorded with an earlier one. */
function hasSeenState({ departure, retryCheck, stored }: Run): boolean {
  if (stored?.record.state === undefined) return true;
  return departure === undefined && retryCheck?.isPassed !== false;
}

function keepMsOf({
  transaction,
  awaitsMessage,
  hasEffects,
  cancellation: { isCancelled },
  storage: { log },
  signals,
}: Run): number {
  const { idempotencyKey, ticket, isRunCall } = fieldsOf(transaction.header);
  if (awaitsMessage) return AWAITED_MS;
  // Without this run the agent would be deleted, and with it the keys of the run's signals.
  if (log?.record.isFirst && signals.all.length > 0) return isRunCall ? AWAITED_MS : KEY_MS;
  if (!hasEffects && !isCancelled) return 0;
  if (idempotencyKey !== undefined) return isRunCall ? AWAITED_MS : KEY_MS;
  return ticket === undefined ? 0 : RESEND_WINDOW_MS;
}
