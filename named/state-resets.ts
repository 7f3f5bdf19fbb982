import type { KindContext } from "../api/named/kind-context.ts";
import type { ActionFunction } from "./catalog.ts";
import { ownCopy, scheduleIn, stateAt } from "./record.ts";
import { NO_SCHEDULE, type ScheduleTable } from "./schedule-table.ts";
import type { StateCodec } from "./state-codec.ts";
import type { Transaction } from "./transaction.ts";

/** The built-in actions behind `mesh.restart`. Each takes a reset id, and returns whether it changed the agent. */
export const RESET = "\0reset";
/** See {@link RESET}. */
export const UNDO_RESET = "\0undo-reset";
/** Resets that can be undone. */
export const MAX_RESETS = 100;
/** Bytes of copies beyond which the oldest resets are forgotten. */
const MAX_COPY_BYTES = 64 * 1024 * 1024;

/**
 * Resets named agents, and keeps copies for an undo. A reset is a transaction that destroys the agent: dropping the
 * row's snapshot would bring back an older state from the store.
 */
export class StateResets {
  readonly #codec: StateCodec;
  /** Records by reset id and name, the oldest reset first. */
  readonly #copies = new Map<unknown, Map<string, Buffer>>();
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

  #reset(ctx: KindContext, id: unknown, { activation }: Transaction): boolean {
    const copies = this.#copies.get(id) ?? new Map<string, Buffer>();
    const record = ownCopy(activation.record as Buffer);
    this.#copies.set(id, copies.set(activation.name, record));
    this.#bytes += record.length;
    for (const [oldId, old] of this.#copies) {
      if (oldId === id || (this.#copies.size <= MAX_RESETS && this.#bytes <= MAX_COPY_BYTES)) break;
      for (const { length } of old.values()) this.#bytes -= length;
      this.#copies.delete(oldId);
    }
    ctx.destroy();
    return true;
  }

  #undo(ctx: KindContext, id: unknown, transaction: Transaction): boolean {
    const record = this.#copies.get(id)?.get(transaction.activation.name);
    if (record === undefined) return false;
    const schedule = scheduleIn(record);
    ctx.state = this.#codec.decode(ownCopy(record.subarray(stateAt(record))));
    transaction.schedule =
      schedule.length === 0 ? NO_SCHEDULE : (this.#codec.decode(schedule) as ScheduleTable);
    return true;
  }
}
