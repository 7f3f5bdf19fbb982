import { MeshError } from "../../api/actor/errors.ts";
import type { KindContext } from "../../api/named/kind-context.ts";
import type { Table } from "../../api/named/tables.ts";
import type { Activation } from "../activation.ts";
import { RESET, UNDO_RESET } from "../calls/protocol.ts";
import type { ActionFunction } from "../catalog.ts";
import { withRuns } from "../runs/stored/records.ts";
import { sizeOfSchedule } from "../schedules/schedule-rows.ts";
import type { ScheduleTable } from "../schedules/schedule-table.ts";
import { ownCopy, stateAt } from "../state/record.ts";
import type { StateCodec } from "../state/state-codec.ts";
import type { Transaction } from "../transaction.ts";

/** How many of the latest resets can be undone. */
export const MAX_RESETS = 100;
/** Maximum total size of the copies kept for undoing resets, bytes. Beyond it, the oldest resets are forgotten. */
const MAX_COPY_BYTES = 64 * 1024 * 1024;

/**
 * Maximum size of the table rows of an agent that is reset, bytes. An undo must fit them into one transaction, along
 * with the deletion of newer rows.
 */
const MAX_ROW_BYTES = 4 * 1024 * 1024;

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

/** Asks main to export an agent from the store, before the reset with this id. */
export interface CopyResetRequest {
  readonly type: "copy reset";
  readonly id: string;
  readonly name: string;
}

/** Dependencies of {@link stateResets}. */
export interface StateResetParts {
  readonly codec: StateCodec;
  readonly writeBehind: { flush(agents: Iterable<Activation>): Promise<void> };
  readonly callMain: (request: CopyResetRequest) => Promise<unknown>;
}

/** The built-in action of this name for one transaction; undefined if there is none. */
export type FindReset = (action: unknown, transaction: Transaction) => ActionFunction | undefined;

/**
 * Resets named agents, and keeps copies for an undo. A reset is a transaction that destroys the agent, because merely
 * dropping the row's snapshot would bring back an older state from the store.
 */
export function stateResets({ codec, writeBehind, callMain }: StateResetParts): FindReset {
  /** The copies, by reset id and then by agent name. The oldest reset is first. */
  const resets = new Map<unknown, Map<string, Copy>>();
  let keptBytes = 0;

  async function reset(
    ctx: KindContext,
    id: unknown,
    needsExport: boolean,
    { activation }: Transaction,
  ): Promise<boolean> {
    const rows = codec.copyOf(await listsOf(ctx), "tables");
    if (rows.length > MAX_ROW_BYTES) {
      const text = `${activation.name} was not reset, because its tables exceed ${MAX_ROW_BYTES} bytes, which is the most that an undo can restore; use ctx.destroy() in an action`;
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
    return true;
  }

  async function undo(ctx: KindContext, id: unknown, transaction: Transaction): Promise<boolean> {
    const copy = resets.get(id)?.get(transaction.activation.name);
    if (copy === undefined) return false;
    const { state, rows, schedule } = copy;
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
    if (action === UNDO_RESET) return (ctx, id) => undo(ctx, id, transaction);
    return undefined;
  };
}
