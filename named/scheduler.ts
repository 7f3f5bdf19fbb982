import { InvalidOptionError, MeshError } from "../api/actor/errors.ts";
import type { Clock } from "../api/actor/ports.ts";
import type { Schedule, ScheduledCall } from "../api/named/kind-context.ts";
import type { KindEntry } from "./catalog.ts";
import { MAX_SCHEDULED, withCall } from "./schedule-table.ts";
import type { StateCodec } from "./state-codec.ts";
import { unknownAction } from "./stubs.ts";
import type { Transaction } from "./transaction.ts";

/** The latest time that a Date can hold, ms. */
const LAST_MS = 8.64e15;

/** `ctx.schedule`: edits the schedule of one transaction. */
export class Scheduler implements Schedule {
  readonly #transaction: Transaction;
  readonly #kind: KindEntry;
  readonly #codec: StateCodec;
  readonly #clock: Clock;

  constructor(transaction: Transaction, codec: StateCodec) {
    this.#transaction = transaction;
    this.#kind = transaction.kind;
    this.#codec = codec;
    this.#clock = transaction.cell.clock;
  }

  after(delayMs: number, action: string, ...args: unknown[]): number {
    checkMs("schedule.after: delayMs", delayMs, 0);
    return this.#add(this.#clock.nowMs() + delayMs, 0, action, args);
  }

  at(time: Date | number, action: string, ...args: unknown[]): number {
    const dueMs = time instanceof Date ? time.getTime() : time;
    if (!isMs(dueMs, 0))
      throw new InvalidOptionError("schedule.at: time", time, "a Date, or ms since the epoch");
    return this.#add(dueMs, 0, action, args);
  }

  every(periodMs: number, action: string, ...args: unknown[]): number {
    checkMs("schedule.every: periodMs", periodMs, 1);
    return this.#add(this.#clock.nowMs() + periodMs, periodMs, action, args);
  }

  cancel(idOrAction: number | string): number {
    if (typeof idOrAction === "string") this.#checkAction(idOrAction);
    const { lastId, calls } = this.#transaction.schedule;
    const kept = calls.filter(({ id, action }) => id !== idOrAction && action !== idOrAction);
    if (kept.length < calls.length) this.#transaction.schedule = { lastId, calls: kept };
    return calls.length - kept.length;
  }

  list(): ScheduledCall[] {
    return this.#transaction.schedule.calls.map(({ id, action, args, dueMs, everyMs }) => ({
      id,
      action,
      args: this.#codec.decode(args) as unknown[],
      dueMs,
      ...(everyMs > 0 && { everyMs }),
    }));
  }

  #add(dueMs: number, everyMs: number, action: string, given: unknown[]): number {
    this.#checkAction(action);
    const table = this.#transaction.schedule;
    const args = this.#codec.copyOf(given, "arguments");
    const same = table.calls.find(
      (call) =>
        everyMs > 0 &&
        call.everyMs === everyMs &&
        call.action === action &&
        Buffer.compare(call.args, args) === 0,
    );
    if (same !== undefined) return same.id;
    if (table.calls.length >= MAX_SCHEDULED) {
      const text = `${this.#transaction.activation.name} has ${MAX_SCHEDULED} scheduled calls, which is the limit; cancel some`;
      throw new MeshError("MESH_SCHEDULE_LIMIT", text);
    }
    const id = table.lastId + 1;
    this.#transaction.schedule = withCall(table, { id, action, args, dueMs, everyMs, failures: 0 });
    return id;
  }

  #checkAction(action: string): void {
    if (!this.#kind.actions.has(action)) throw unknownAction(this.#kind.outline, action);
  }
}

function isMs(value: unknown, least: number): boolean {
  return typeof value === "number" && value >= least && value <= LAST_MS;
}

function checkMs(field: string, value: unknown, least: number): void {
  if (!isMs(value, least)) throw new InvalidOptionError(field, value, `ms from ${least} up`);
}
