import { type CallHeader, fieldsOf } from "../calls/call-header.ts";
import type { ScheduleTable } from "../schedules/schedule-table.ts";
import type { RunRecord } from "./records.ts";

/** Runs of one agent that are not open. One more deletes the one that expires first, or else the oldest. */
const MAX_KEPT = 10_000;
/** Rows that one commit deletes for expired runs, besides those of the first. */
const PURGED_ROWS = 1000;

/** The key by which a caller may repeat its call; undefined if it has none. */
export function keyOf(header: CallHeader | undefined): string | undefined {
  const { idempotencyKey, ticket } = fieldsOf(header);
  return idempotencyKey ?? (ticket && `${ticket.session} ${ticket.number}`);
}

/** What every delivery of one call has in common, and no other call of its agent has. */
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

/** The committed records of a loaded agent's runs: a copy in memory of its table. */
export class KeptRuns {
  readonly byId: Map<string, RunRecord> = new Map();
  readonly byOrigin: Map<string, RunRecord> = new Map();
  /** An agent runs one action at a time, so it has at most one open run. */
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

  /** The runs other than `id` that have expired, lost their call in `newSchedule`, or must make room for one more. */
  outdated(
    newSchedule: ScheduleTable | undefined,
    nowMs: number,
    id: string | undefined,
    isAdding: boolean,
  ): RunRecord[] {
    const gone = new Set<RunRecord>();
    for (const record of newSchedule === undefined ? [] : this.retrying)
      if (!newSchedule?.calls.some((call) => call.id === record.scheduleId)) gone.add(record);
    const isFull = isAdding && this.byId.size > MAX_KEPT;
    if (this.#expiresMs <= nowMs || isFull) {
      const expiry = ({ expiresMs = Number.MAX_VALUE }: RunRecord): number => expiresMs;
      const records = [...this.byId.values()]
        .filter((record) => record.id !== id && record !== this.open)
        .sort((a, b) => expiry(a) - expiry(b) || a.updatedMs - b.updatedMs);
      if (isFull) gone.add(records[0]);
      let rows = 0;
      for (const record of records) {
        if (expiry(record) > nowMs || rows > PURGED_ROWS) break;
        gone.add(record);
        rows += record.entries + 2;
      }
      this.#expiresMs = records[0]?.expiresMs ?? Number.POSITIVE_INFINITY;
    }
    return [...gone].filter((record) => record.id !== id);
  }
}
