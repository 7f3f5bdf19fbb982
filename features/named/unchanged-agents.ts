/**
 * Agents that calls or subscriptions have created, but that no action has ever changed. For an import they do not exist.
 * Most have revision 0. If one has to commit, as with a first state that depends on its key, its schedule has
 * `unchangedAt`, so any commit that does not update that field ends this.
 */
import { isDeepStrictEqual } from "node:util";
import type { KindContext } from "../../base/api/named/kind-context.ts";
import type { Table } from "../../base/api/named/tables.ts";
import type { Activation } from "./activation.ts";
import type { ScheduleTable } from "./schedules/schedule-table.ts";
import { hasSchedule, isKnownFormat, readHead, scheduleIn } from "./state/record.ts";
import type { StateCodec } from "./state/state-codec.ts";
import type { Transaction } from "./transaction.ts";

/** Whether no action has changed the agent with this revision and schedule. */
export function isUnchangedAt(revision: number, schedule: Partial<ScheduleTable>): boolean {
  const { unchangedAt, bareAt, absentAt } = schedule;
  return revision === 0 || [unchangedAt, bareAt, absentAt].includes(revision);
}

/** {@link isUnchangedAt} for a loaded agent that has a record. */
export function isUnchanged(activation: Activation): boolean {
  return !activation.exists || isUnchangedAt(activation.revision, activation.schedule);
}

/** {@link isUnchangedAt} for a record from the store. */
export function isUnchangedRecord(codec: StateCodec, bytes: Uint8Array): boolean {
  if (!isKnownFormat(bytes)) return false;
  const { revision, isBodyInStore } = readHead(bytes);
  const record = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
  const schedule = !isBodyInStore && hasSchedule(record) ? codec.decode(scheduleIn(record)) : {};
  return isUnchangedAt(revision, schedule as Partial<ScheduleTable>);
}

/** Call it before a commit that changes nothing of the user's. */
export function keepUnchanged(transaction: Transaction): void {
  const { activation } = transaction;
  if (!isUnchanged(activation)) return;
  const schedule = transaction.newSchedule ?? activation.schedule;
  transaction.newSchedule = { ...schedule, unchangedAt: activation.revision + 1 };
}

/** Whether the agent has only what a new one has, so that undoing its reset loses nothing. */
export async function isAsNew(
  codec: StateCodec,
  { activation, kind, schedule }: Transaction,
  ctx: KindContext,
): Promise<boolean> {
  if (isUnchanged(activation)) return true;
  const [state, initial] = [ctx.state, kind.definition.state(activation.key)].map((each) =>
    codec.decode(codec.copyOf(each, "state")),
  );
  // The runtime's own calls, such as the one for subscribers, have negative ids.
  const hasWork = schedule.calls.some(({ id }) => id > 0) || activation.runs?.open !== undefined;
  if (!isDeepStrictEqual(state, initial) || hasWork) return false;
  for (const table of Object.values<Table>(ctx.tables))
    if ((await table.list({ limit: 1 })).length > 0) return false;
  return true;
}
