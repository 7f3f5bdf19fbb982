import { fieldsOf } from "../calls/call-header.ts";
import { argumentsDigest } from "../idempotency/keyed-calls.ts";
import { isOneWay } from "../stores/store-outages.ts";
import type { Transaction } from "../transaction.ts";
import { firstDates, seedOf } from "./first-values.ts";
import { keyOf, originOf } from "./stored/kept-runs.ts";
import { RUN_FORMAT, type RunRecord } from "./stored/records.ts";
import type { LogParts } from "./stored/run-log.ts";

/** How long the history of an interrupted ordinary action waits for a copy of its call, ms. */
const ORDINARY_KEEP_MS = 86_400_000;

/** The record of a history that is stored for the first time. `startedMs` is ms since the epoch. */
export function firstRecord(
  { thread, codec }: LogParts,
  transaction: Transaction,
  {
    id,
    args,
    startedMs,
  }: { readonly id: string; readonly args: unknown[]; readonly startedMs: number },
): RunRecord {
  const { action, header, originId, scheduled, cell } = transaction;
  const { idempotencyKey, isRunCall } = fieldsOf(header);
  return {
    format: RUN_FORMAT,
    id,
    action,
    codeHash: transaction.kind.codeHashes.get(action),
    status: "open",
    failures: 0,
    entries: 0,
    origin: originOf(action, keyOf(header), () => originId),
    startedMs,
    updatedMs: startedMs,
    isOneWay: isOneWay(thread, cell),
    keySuffix: scheduled?.call.failures ?? 0,
    scheduleId: scheduled?.call.id,
    deadlineAtMs: transaction.waits.deadlineAtMs,
    dateMs: firstDates.get(transaction),
    // A step may be the first to draw, and must get the same numbers if a crash interrupts it.
    seed: seedOf(transaction),
    isFirst: !transaction.activation.exists,
    request: idempotencyKey === undefined || isRunCall ? undefined : argumentsDigest(codec, args),
  };
}

/** The same record for an ordinary action, at `nowMs` since the epoch. */
export function ordinaryRecord(record: RunRecord, nowMs: number): RunRecord {
  return { ...record, status: "ordinary", updatedMs: nowMs, expiresMs: nowMs + ORDINARY_KEEP_MS };
}

/** The record of a stored run that continues: one that was open wakes, and one that had failed is retried. */
export function reopenedRecord(record: RunRecord, transaction: Transaction): RunRecord {
  if (record.status === "open")
    return record.wakeMs === undefined ? record : { ...record, wakeMs: undefined };
  return {
    ...record,
    status: "open",
    expiresMs: undefined,
    isFirst: !transaction.activation.exists,
    deadlineAtMs: undefined,
    isPastDeadline: undefined,
    isCompensationCut: undefined,
  };
}
