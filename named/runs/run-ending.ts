/** What becomes of a run's rows in the transaction that ends its turn. */
import { describeError, summaryOf } from "../../api/actor/error-details.ts";
import type { Call } from "../../api/named/call.ts";
import { RESEND_WINDOW_MS } from "../../api/named/client-port.ts";
import { wallNowMs } from "../../platform/clock.ts";
import { callOf, fieldsOf } from "../calls/call-header.ts";
import { deadLetterCall, fitsDeadLetter } from "../schedules/scheduled-letters.ts";
import type { Transaction } from "../transaction.ts";
import { KeptRuns } from "./kept-runs.ts";
import { type RunRecord, withRuns } from "./records.ts";
import type { Run } from "./run.ts";
import type { LogParts, RunLog } from "./run-log.ts";
import { RunRows } from "./run-rows.ts";

/** A failed run stays as long as the result of an idempotency key would, ms. */
const KEY_MS = 2 * 86_400_000;
/** The same for a run that another run has called, or whose message is still to come. */
const AWAITED_MS = 7 * 86_400_000;
const MAX_ERROR_BYTES = 600;

/** What the turn of a failed run does besides: its scheduled call is retried, it has a dead letter, or neither. */
export type Fate = "retry" | "dead letter" | "none";

/**
 * Makes the last transaction of a turn delete the runs that are outdated, and replace the record of the turn's own run
 * `id` by `next`, or delete it. The caller writes that run's rows.
 */
export function updateRuns(
  parts: LogParts,
  last: Transaction,
  id?: string,
  next?: RunRecord,
): void {
  const { activation } = last;
  activation.runs ??= new KeptRuns();
  const { runs } = activation;
  const nowMs = wallNowMs(parts.thread.ports.clock);
  const gone = runs.outdated(last.newSchedule, nowMs, id, next !== undefined);
  if (id === undefined && gone.length === 0) return;
  const rows = new RunRows(parts, last);
  for (const record of gone) rows.delete(record);
  const others = runs.byId.size - gone.length - Number(runs.byId.has(id as string));
  const openMs = runs.open?.id === id ? undefined : runs.open?.startedMs;
  const schedule = last.newSchedule ?? activation.schedule;
  last.newSchedule = withRuns(schedule, others > 0 || next !== undefined, openMs);
  last.whenCommitted(() => {
    for (const record of gone) runs.delete(record.id);
    if (next !== undefined) runs.set(next);
    else if (id !== undefined) runs.delete(id);
  });
}

/** Deletes the history of the run that `last` commits, if it has one, and the runs that have expired. */
export function finishRun(parts: LogParts, last: Transaction, result: unknown): void {
  const { activation } = last;
  const run = last.run as Run | undefined;
  const log = run?.log;
  if (run === undefined || log === undefined || !log.isStored) {
    if (activation.runs?.byId.size) updateRuns(parts, last);
    return;
  }
  const { id } = log.record;
  const rows = new RunRows(parts, last);
  rows.delete({ id, entries: run.size });
  log.legacy?.delete(last);
  let next: RunRecord | undefined;
  if (run.awaitsMessage) {
    const nowMs = wallNowMs(parts.thread.ports.clock);
    next = { ...log.record, status: "finished", entries: 0, expiresMs: nowMs + AWAITED_MS };
    const kept = next.isOneWay ? undefined : result;
    rows.write(next, { args: [], header: undefined, originId: next.origin, result: kept });
  }
  updateRuns(parts, last, id, next);
  if (!last.isDestroying || next === undefined) return;
  // Its rows are gone, but its message must not create the agent again.
  const finished = next;
  last.whenCommitted(() => {
    activation.runs = new KeptRuns();
    activation.runs.set(finished);
  });
}

/** Whether an action has ended with its cancellation, which is not retried. */
export function isCancellation(run: Run | undefined, error: unknown): boolean {
  return run?.isCancelled === true && Object(error).code === "MESH_CANCELLED";
}

/** The fate of a failed run that is no scheduled call. Unless a caller knows of the failure, an operator has to. */
export function fateOf(run: Run, error: unknown, hasCaller: boolean): Fate {
  if (run.departure !== undefined) return "dead letter";
  const isRetriedByCaller =
    fieldsOf(run.transaction.header).idempotencyKey !== undefined && !run.log?.record.isOneWay;
  // One that had a dead letter gets a new one.
  const wasDead = run.stored?.record.status === "failed" && !run.stored.record.expiresMs;
  if (isCancellation(run, error) || (!wasDead && (hasCaller || isRetriedByCaller))) return "none";
  return "dead letter";
}

/** Keeps what is final of a failed run's history for as long as something can start another attempt. */
export function failRun(
  parts: LogParts,
  last: Transaction,
  run: Run,
  error: unknown,
  fate: Fate,
): void {
  const log = run.log as RunLog;
  const { activation } = last;
  const nowMs = Math.round(wallNowMs(parts.thread.ports.clock));
  const keepMs = fate === "none" ? keepMsOf(run) : Number.POSITIVE_INFINITY;
  const status = isCancellation(run, error)
    ? "cancelled"
    : fate === "retry"
      ? "retrying"
      : "failed";
  const record: RunRecord = {
    ...log.record,
    ...{ status, updatedMs: nowMs, failures: log.record.failures + 1, entries: run.size },
    error: summaryOf(describeError(error, MAX_ERROR_BYTES)),
    expiresMs: Number.isFinite(keepMs) ? nowMs + keepMs : undefined,
  };
  if (keepMs > 0) log.keep(last, record);
  else {
    new RunRows(parts, last).delete(record);
    log.legacy?.delete(last);
  }
  updateRuns(parts, last, record.id, keepMs > 0 ? record : undefined);
  if (fate !== "dead letter") return;
  const header = { run: record.id, failures: record.failures };
  const letterOf = (args: unknown[]): Call => callOf(activation.name, header, record.action, args);
  // The arguments are only for the operator: the run has its own.
  const letter = letterOf(run.arguments());
  const fitting = fitsDeadLetter(parts.thread, letter) ? letter : letterOf([]);
  last.whenCommitted(() => deadLetterCall(parts.thread, activation.row, fitting));
}

function keepMsOf({ transaction, awaitsMessage, hasEffects, isCancelled }: Run): number {
  const { idempotencyKey, ticket, isRunCall } = fieldsOf(transaction.header);
  if (awaitsMessage) return AWAITED_MS;
  if (!hasEffects && !isCancelled) return 0;
  if (idempotencyKey !== undefined) return isRunCall ? AWAITED_MS : KEY_MS;
  return ticket === undefined ? 0 : RESEND_WINDOW_MS;
}
