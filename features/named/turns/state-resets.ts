import { MeshError } from "../../../base/api/actor/errors.ts";
import type { KindContext } from "../../../base/api/named/kind-context.ts";
import type { Table } from "../../../base/api/named/tables.ts";
import type { Activation } from "../activation.ts";
import { CHANGED, type CopyResetRequest, RESET, UNDO_RESET } from "../calls/protocol.ts";
import type { ActionFunction } from "../catalog.ts";
import { storedResultRows } from "../idempotency/keyed-calls.ts";
import { withRuns } from "../runs/stored/records.ts";
import { sizeOfSchedule } from "../schedules/schedule-rows.ts";
import type { ScheduleTable } from "../schedules/schedule-table.ts";
import { ownCopy, stateAt } from "../state/record.ts";
import type { Transaction } from "../transaction.ts";
import { isAsNew } from "../unchanged-agents.ts";
import type { WorkerParts } from "../worker-parts.ts";

/** How many of the latest resets can be undone. */
export const MAX_RESETS = 100;
/** Maximum total size of the copies kept for undoing resets, bytes. Beyond it, the oldest resets are forgotten. */
const MAX_COPY_BYTES = 64 * 1024 * 1024;

/**
 * Maximum size of the table rows of an agent that is reset, bytes. An undo must fit them into one transaction, along
 * with the deletion of newer rows.
 */
const MAX_ROW_BYTES = 4 * 1024 * 1024;
/** Maximum size of the results of idempotency keys that a reset keeps, bytes. They must fit into one transaction. */
const MAX_KEY_BYTES = 15 * 1024 * 1024;

/** An agent's encoded state, the encoded lists of its tables, and its schedule. */
interface Copy {
  readonly state: Uint8Array;
  readonly rows: Uint8Array;
  readonly schedule: ScheduleTable;
  readonly bytes: number;
}

type Lists = Awaited<ReturnType<Table["list"]>>[];

function listsOf(ctx: KindContext): Promise<Lists> {
  return Promise.all(Object.values<Table>(ctx.tables).map((table) => table.list()));
}

/** Dependencies of {@link stateResets}. */
export interface StateResetParts extends Pick<WorkerParts, "thread" | "codec" | "store"> {
  readonly writeBehind: { flush(agents: Iterable<Activation>): Promise<void> };
  readonly callMain: (request: CopyResetRequest) => Promise<unknown>;
}

/** The built-in action of this name for one transaction; undefined if there is none. */
export type FindReset = (action: unknown, transaction: Transaction) => ActionFunction | undefined;

/**
 * Resets named agents, and keeps copies for an undo. A reset is a transaction that destroys the agent, because merely
 * dropping the row's snapshot would bring back an older state from the store. The agent's idempotency keys stay, so that
 * no redelivered call takes effect again.
 */
export function stateResets(parts: StateResetParts): FindReset {
  const { codec, writeBehind, callMain } = parts;
  /** The copies, by reset id and then by agent name. The oldest reset is first. */
  const resets = new Map<unknown, Map<string, Copy>>();
  let keptBytes = 0;

  async function reset(
    ctx: KindContext,
    id: unknown,
    needsExport: boolean,
    transaction: Transaction,
  ): Promise<boolean> {
    const { activation } = transaction;
    const rows = codec.copyOf(await listsOf(ctx), "tables");
    if (rows.length > MAX_ROW_BYTES) {
      const text = `${activation.name} was not reset, because its tables exceed ${MAX_ROW_BYTES} bytes, which is the most that an undo can restore; use ctx.destroy() in an action`;
      throw new MeshError("MESH_TABLE_LIMIT", text);
    }
    const keys = await storedResultRows(parts, activation, MAX_KEY_BYTES);
    if (keys === undefined) {
      const text = `${activation.name} was not reset, because the results of its idempotency keys exceed ${MAX_KEY_BYTES} bytes, which is the most that a reset can keep; use destroy, or import a new state with --replace`;
      throw new MeshError("MESH_TABLE_LIMIT", text);
    }
    // Within the turn, so that no call falls between the export and the reset.
    if (needsExport) {
      await writeBehind.flush([activation]);
      await callMain({ type: "copy reset", id: String(id), name: activation.name });
    }
    const copies = resets.get(id) ?? new Map<string, Copy>();
    const { tracked, record, schedule } = activation;
    const state = ownCopy(tracked?.bytes ?? (record as Buffer).subarray(stateAt(record as Buffer)));
    const bytes = state.length + rows.length + sizeOfSchedule(schedule);
    resets.set(id, copies.set(activation.name, { state, rows, schedule, bytes }));
    keptBytes += bytes;
    for (const [oldId, old] of resets) {
      if (oldId === id || (resets.size <= MAX_RESETS && keptBytes <= MAX_COPY_BYTES)) break;
      for (const copy of old.values()) keptBytes -= copy.bytes;
      resets.delete(oldId);
    }
    ctx.destroy();
    for (const [key, value] of keys) transaction.writeRow(key, value);
    transaction.leavesAbsentRecord = keys.length > 0;
    return true;
  }

  async function undo(
    ctx: KindContext,
    id: unknown,
    skipsChanged: boolean,
    transaction: Transaction,
  ): Promise<boolean | typeof CHANGED> {
    const copy = resets.get(id)?.get(transaction.activation.name);
    if (copy === undefined) return false;
    if (skipsChanged && !(await isAsNew(codec, transaction, ctx))) return CHANGED;
    const { state, rows } = copy;
    // These fields name revisions, which may have begun again since the reset.
    const { absentAt, bareAt, unchangedAt, ...schedule } = copy.schedule;
    const [newer, lists] = [await listsOf(ctx), codec.decode(rows) as Lists];
    for (const [i, table] of Object.values<Table>(ctx.tables).entries()) {
      for (const [key] of newer[i]) table.delete(key);
      for (const [key, value] of lists[i]) table.set(key, value);
    }
    ctx.state = codec.decode(ownCopy(state));
    // The reset deleted the agent's earlier runs, so the restored schedule must not refer to them.
    transaction.schedule = withRuns(schedule, Boolean(transaction.activation.runs?.byId.size));
    return true;
  }

  return function find(action, transaction) {
    if (action === RESET)
      return (ctx, id, needsExport) => reset(ctx, id, needsExport === true, transaction);
    if (action === UNDO_RESET)
      return (ctx, id, skipsChanged) => undo(ctx, id, skipsChanged === true, transaction);
    return undefined;
  };
}
