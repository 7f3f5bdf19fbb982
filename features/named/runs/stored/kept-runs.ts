import type { Clock } from "../../../../base/api/actor/ports.ts";
import { wallNowMs } from "../../../../base/platform/clock.ts";
import { retentionDateMs } from "../../../../base/platform/dates.ts";
import type { Activation } from "../../activation.ts";
import { type CallHeader, fieldsOf } from "../../calls/call-header.ts";
import type { ScheduleTable } from "../../schedules/schedule-table.ts";
import type { RunRecord } from "./records.ts";

/**
 * Maximum number of ended runs that one agent keeps. Adding another deletes the run that expires first, or else the
 * oldest.
 */
const MAX_KEPT = 10_000;
/** A commit stops deleting expired runs once it has deleted more than this many of their rows. */
const PURGED_ROWS = 1000;

/** The key by which a caller may repeat its call; undefined if it has none. */
export function keyOf(header: CallHeader | undefined): string | undefined {
  const { idempotencyKey, ticket } = fieldsOf(header);
  return idempotencyKey ?? (ticket && `${ticket.session} ${ticket.number}`);
}

/** The origin of a call: an id that all deliveries of the call share, and that no other call of the same agent has. */
export function originOf(action: unknown, key: string | undefined, originId: () => string): string {
  return key === undefined ? originId() : JSON.stringify([action, key]);
}

/** The {@link originOf} of a transaction's call. */
export function originOfCall(
  transaction: { readonly header: CallHeader | undefined; readonly originId: string },
  action: unknown,
): string {
  return originOf(action, keyOf(transaction.header), () => transaction.originId);
}

/** Whether a loaded agent has runs that are not in memory yet. */
export function hasUnloadedRuns(activation: Activation): boolean {
  if (activation.runs !== undefined || activation.record === undefined) return false;
  return activation.hasSchedule && activation.schedule.hasRuns === true;
}

/** An in-memory copy of a loaded agent's table of runs, as last committed. */
export class KeptRuns {
  readonly byId: Map<string, RunRecord> = new Map();
  readonly byOrigin: Map<string, RunRecord> = new Map();
  /** The agent's open run. An agent runs one action at a time, so it has at most one. */
  open: RunRecord | undefined = undefined;
  /** The runs that wait for the retry of their scheduled call. */
  readonly retrying: Set<RunRecord> = new Set();
  /** No run expires before this, ms since the epoch. */
  #expiresMs = Number.POSITIVE_INFINITY;

  set(record: RunRecord): void {
    this.delete(record.id);
    this.byId.set(record.id, record);
    this.byOrigin.set(record.origin, record);
    if (record.status === "open") this.open = record;
    if (record.status === "retrying") this.retrying.add(record);
    this.#expiresMs = Math.min(this.#expiresMs, record.expiresMs ?? this.#expiresMs);
  }

  delete(id: string): void {
    const record = this.byId.get(id);
    if (record === undefined) return;
    this.byId.delete(id);
    this.byOrigin.delete(record.origin);
    this.retrying.delete(record);
    if (this.open === record) this.open = undefined;
  }

  /**
   * The runs to delete, other than the run `id`: those that have expired, those whose scheduled retry is no longer in
   * `newSchedule`, and one to make room if `isAdding` would exceed the limit.
   */
  outdated(
    newSchedule: ScheduleTable | undefined,
    clock: Clock,
    id: string | undefined,
    isAdding: boolean,
  ): RunRecord[] {
    const gone = new Set<RunRecord>();
    for (const record of newSchedule === undefined ? [] : this.retrying)
      if (!newSchedule?.calls.some((call) => call.id === record.scheduleId)) gone.add(record);
    const isFull = isAdding && this.byId.size > MAX_KEPT;
    if (this.#expiresMs <= wallNowMs(clock) || isFull) {
      const expiry = ({ expiresMs = Number.MAX_VALUE }: RunRecord): number => expiresMs;
      const records = [...this.byId.values()]
        .filter((record) => record.id !== id && record !== this.open)
        .sort((a, b) => expiry(a) - expiry(b) || a.updatedMs - b.updatedMs);
      if (isFull) gone.add(records[0]);
      let rows = 0;
      for (const record of records) {
        if (!hasExpired(record, clock) || rows > PURGED_ROWS) break;
        gone.add(record);
        rows += record.entries + 2;
      }
      this.#expiresMs = records[0]?.expiresMs ?? Number.POSITIVE_INFINITY;
    }
    return [...gone].filter((record) => record.id !== id);
  }
}

/** Whether a run's record may be deleted. A step of the wall clock does not shorten its time. */
export function hasExpired({ expiresMs, updatedMs }: RunRecord, clock: Clock): boolean {
  return expiresMs !== undefined && expiresMs <= retentionDateMs(clock, expiresMs - updatedMs);
}
