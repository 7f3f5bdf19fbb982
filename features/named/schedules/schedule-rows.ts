/**
 * How a schedule is stored. A short schedule is stored entirely in the agent's record. For a long schedule the record
 * has no `calls`: each call is a row of the table `#schedule`, keyed by its id, so that a commit writes only the
 * changed calls.
 */
import { hasRows, hasSchedule, readHead, rowsIn, scheduleIn } from "../state/record.ts";
import type { StateCodec } from "../state/state-codec.ts";
import { AgentTable, type TableParts } from "../tables/agent-table.ts";
import { PendingRows } from "../tables/pending-rows.ts";
import type { Transaction } from "../transaction.ts";
import { NO_SCHEDULE, type ScheduleEntry, type ScheduleTable } from "./schedule-table.ts";

/** The table that has the calls of a long schedule. */
export const SCHEDULE_TABLE = "#schedule";
/** A schedule larger than this many bytes moves to table rows, and stays there until it is empty. */
const SHORT_BYTES = 1024;
/** Approximate size of a scheduled call without its arguments, bytes. */
const ENTRY_BYTES = 100;

/** About the size of a schedule's calls, bytes. */
export function sizeOfSchedule({ calls }: ScheduleTable): number {
  return calls.reduce((sum, { args }) => sum + ENTRY_BYTES + args.length, 0);
}

/** Whether the record's scheduled calls are stored in table rows. The record must include its body. */
export function hasLongSchedule(codec: StateCodec, record: Buffer): boolean {
  if (!hasRows(record) || !hasSchedule(record)) return false;
  return !("calls" in (codec.decode(scheduleIn(record)) as object));
}

/** Reads the schedule of a record, which must include its body. Rejects with MESH_STORE. */
export async function readSchedule(parts: TableParts, record: Buffer): Promise<ScheduleTable> {
  const table = hasSchedule(record)
    ? (parts.codec.decode(scheduleIn(record)) as ScheduleTable)
    : NO_SCHEDULE;
  if (table.calls !== undefined) return table;
  const { name, revision } = readHead(record);
  const activation = { name, rows: new PendingRows(rowsIn(record) as Buffer, revision) };
  const rows = await new AgentTable<number, ScheduleEntry>(
    parts,
    { activation },
    SCHEDULE_TABLE,
  ).list();
  return { ...table, calls: rows.map(([, call]) => call).sort((a, b) => a.dueMs - b.dueMs) };
}

/**
 * Encodes a transaction's new schedule, and returns the bytes that go into the record. For a long schedule, also writes
 * the changed rows in the transaction. Throws MESH_TABLE_LIMIT.
 */
export function writeSchedule(
  parts: TableParts,
  transaction: Transaction,
  table: ScheduleTable,
): Uint8Array {
  const before = transaction.activation.longSchedule?.calls;
  const isLong = sizeOfSchedule(table) > (before === undefined ? SHORT_BYTES : 0);
  const { calls, ...rest } = table;
  transaction.isScheduleLong = isLong;
  if (isLong || before !== undefined) {
    const rows = new AgentTable<number, ScheduleEntry>(parts, transaction, SCHEDULE_TABLE);
    const [removed, added] = difference(before ?? [], isLong ? calls : []);
    for (const { id } of removed) rows.delete(id);
    for (const call of added) rows.set(call.id, call);
  }
  if (table === NO_SCHEDULE) return new Uint8Array(0);
  return parts.codec.copyOf(isLong ? rest : table, "schedule");
}

/**
 * The calls that only `old` has, and those that only `next` has. The common start and end are skipped first, because
 * most changes touch one position.
 */
function difference(
  old: readonly ScheduleEntry[],
  next: readonly ScheduleEntry[],
): [removed: ScheduleEntry[], added: ScheduleEntry[]] {
  const shorter = Math.min(old.length, next.length);
  let [head, tail] = [0, 0];
  while (head < shorter && old[head] === next[head]) head++;
  while (head + tail < shorter && old.at(-1 - tail) === next.at(-1 - tail)) tail++;
  const removed = new Set(old.slice(head, old.length - tail));
  const added = next.slice(head, next.length - tail).filter((call) => !removed.delete(call));
  return [[...removed], added];
}
