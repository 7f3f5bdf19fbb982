/**
 * How a schedule is stored. A short one is whole in the agent's record. A long one has no `calls` there: each is a row of
 * the table `#schedule`, under its id, so that a commit writes only those that it changes.
 */
import { hasRows, hasSchedule, readHead, rowsIn, scheduleIn } from "../state/record.ts";
import type { StateCodec } from "../state/state-codec.ts";
import { AgentTable, type TableParts } from "../tables/agent-table.ts";
import { PendingRows } from "../tables/pending-rows.ts";
import type { Transaction } from "../transaction.ts";
import { NO_SCHEDULE, type ScheduleEntry, type ScheduleTable } from "./schedule-table.ts";

/** The table that has the calls of a long schedule. */
export const SCHEDULE_TABLE = "#schedule";
/** A schedule that outgrows this stays in rows until it is empty, bytes. */
const SHORT_BYTES = 1024;
/** About what a call takes besides its arguments, bytes. */
const ENTRY_BYTES = 100;

/** About the size of a schedule's calls, bytes. */
export function sizeOfSchedule({ calls }: ScheduleTable): number {
  return calls.reduce((sum, { args }) => sum + ENTRY_BYTES + args.length, 0);
}

/** Whether the scheduled calls of a whole record are in rows. */
export function hasLongSchedule(codec: StateCodec, record: Buffer): boolean {
  if (!hasRows(record) || !hasSchedule(record)) return false;
  return !("calls" in (codec.decode(scheduleIn(record)) as object));
}

/** The schedule of a whole record. Rejects with MESH_STORE. */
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

/** The record's part of a transaction's new schedule. Adds the rows that differ to the transaction. Throws MESH_TABLE_LIMIT. */
export function writeSchedule(
  parts: TableParts,
  transaction: Transaction,
  table: ScheduleTable,
  mayUseRows: boolean,
): Uint8Array {
  const before = transaction.activation.longSchedule?.calls;
  const isLong = mayUseRows && sizeOfSchedule(table) > (before === undefined ? SHORT_BYTES : 0);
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

/** The calls that only the first list has, and those that only the second has. Most changes are at one place. */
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
