import { MeshError } from "../../api/actor/errors.ts";
import type { KindContext } from "../../api/named/kind-context.ts";
import type { Table } from "../../api/named/tables.ts";
import type { ActionFunction } from "../catalog.ts";
import { NO_SCHEDULE, type ScheduleTable } from "../schedules/schedule-table.ts";
import { withState } from "../state/patches.ts";
import { ownCopy, scheduleIn, stateAt } from "../state/record.ts";
import type { StateCodec } from "../state/state-codec.ts";
import type { Transaction } from "../transaction.ts";

/** The built-in actions behind `mesh.restart`. Each takes a reset id, and returns whether it changed the agent. */
export const RESET = "\0reset";
/** See {@link RESET}. */
export const UNDO_RESET = "\0undo-reset";
/** Resets that can be undone. */
export const MAX_RESETS = 100;
/** Bytes of copies beyond which the oldest resets are forgotten. */
const MAX_COPY_BYTES = 64 * 1024 * 1024;

/** The rows of one agent must fit into the transaction of an undo, along with the deletion of newer ones, bytes. */
const MAX_ROW_BYTES = 4 * 1024 * 1024;

/** An agent's record, and the encoded lists of its tables. */
interface Copy {
  readonly record: Buffer;
  readonly rows: Uint8Array;
}

type Lists = Awaited<ReturnType<Table["list"]>>[];

function listsOf(ctx: KindContext): Promise<Lists> {
  return Promise.all(Object.values<Table>(ctx.tables).map((table) => table.list()));
}

/**
 * Resets named agents, and keeps copies for an undo. A reset is a transaction that destroys the agent: dropping the
 * row's snapshot would bring back an older state from the store.
 */
export class StateResets {
  readonly #codec: StateCodec;
  /** Records by reset id and name, the oldest reset first. */
  readonly #copies = new Map<unknown, Map<string, Copy>>();
  #bytes = 0;

  constructor(codec: StateCodec) {
    this.#codec = codec;
  }

  /** The built-in action of this name for one transaction; undefined if there is none. */
  find(action: unknown, transaction: Transaction): ActionFunction | undefined {
    if (action === RESET) return (ctx, id) => this.#reset(ctx, id, transaction);
    if (action === UNDO_RESET) return (ctx, id) => this.#undo(ctx, id, transaction);
    return undefined;
  }

  async #reset(ctx: KindContext, id: unknown, { activation }: Transaction): Promise<boolean> {
    const rows = this.#codec.copyOf(await listsOf(ctx), "tables");
    if (rows.length > MAX_ROW_BYTES) {
      const text = `a reset of ${activation.name} could not be undone, because its tables exceed ${MAX_ROW_BYTES} bytes; use ctx.destroy() in an action`;
      throw new MeshError("MESH_TABLE_LIMIT", text);
    }
    const copies = this.#copies.get(id) ?? new Map<string, Copy>();
    const { tracked } = activation;
    const own = activation.record as Buffer;
    const record = tracked === undefined ? ownCopy(own) : withState(own, tracked.bytes);
    this.#copies.set(id, copies.set(activation.name, { record, rows }));
    this.#bytes += record.length + rows.length;
    for (const [oldId, old] of this.#copies) {
      if (oldId === id || (this.#copies.size <= MAX_RESETS && this.#bytes <= MAX_COPY_BYTES)) break;
      for (const copy of old.values()) this.#bytes -= copy.record.length + copy.rows.length;
      this.#copies.delete(oldId);
    }
    ctx.destroy();
    return true;
  }

  async #undo(ctx: KindContext, id: unknown, transaction: Transaction): Promise<boolean> {
    const copy = this.#copies.get(id)?.get(transaction.activation.name);
    if (copy === undefined) return false;
    const { record, rows } = copy;
    const [newer, lists] = [await listsOf(ctx), this.#codec.decode(rows) as Lists];
    for (const [i, table] of Object.values<Table>(ctx.tables).entries()) {
      for (const [key] of newer[i]) table.delete(key);
      for (const [key, value] of lists[i]) table.set(key, value);
    }
    const schedule = scheduleIn(record);
    ctx.state = this.#codec.decode(ownCopy(record.subarray(stateAt(record))));
    transaction.schedule =
      schedule.length === 0 ? NO_SCHEDULE : (this.#codec.decode(schedule) as ScheduleTable);
    return true;
  }
}
