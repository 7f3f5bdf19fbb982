import { checkDateUnit } from "../../../base/api/actor/date-check.ts";
import { InvalidOptionError, MeshError } from "../../../base/api/actor/errors.ts";
import { knownOptions } from "../../../base/api/actor/known-options.ts";
import type { Clock } from "../../../base/api/actor/ports.ts";
import type { CronOptions, Schedule, ScheduledCall } from "../../../base/api/named/kind-context.ts";
import { wallNowMs } from "../../../base/platform/clock.ts";
import { unknownAction } from "../calls/stubs.ts";
import type { StateCodec } from "../state/state-codec.ts";
import type { Transaction } from "../transaction.ts";
import { firstCronMs } from "./cron.ts";
import { isPeriodic, MAX_SCHEDULED, type ScheduleEntry, withCall } from "./schedule-table.ts";

/** The latest time that a Date can hold, ms. */
const LAST_MS = 8.64e15;
const YEAR_MS = 365.25 * 86_400_000;
/** A delay this close to the present date is refused as a date, ms. */
const NEAR_DATE_MS = 10 * YEAR_MS;
const CRON_OPTIONS: readonly string[] = ["timeZone", "args"];

type Timing = Pick<ScheduleEntry, "dueMs" | "isDelay" | "cron"> & { readonly everyMs?: number };

/** `ctx.schedule`: edits the schedule of one transaction. */
export class Scheduler implements Schedule {
  readonly #transaction: Transaction;
  readonly #codec: StateCodec;
  readonly #clock: Clock;
  readonly #startOf: (of: Transaction) => number;

  /** `startOf` gives the date from which the action's delays count, ms since the epoch. */
  constructor(
    transaction: Transaction,
    { codec }: { readonly codec: StateCodec },
    startOf: (of: Transaction) => number,
  ) {
    this.#startOf = startOf;
    this.#transaction = transaction;
    this.#codec = codec;
    this.#clock = transaction.cell.clock;
  }

  after(delayMs: number, action: string, ...args: unknown[]): number {
    checkMs("schedule.after: delayMs", delayMs, 0);
    const startMs = this.#startOf(this.#transaction);
    if (delayMs > NEAR_DATE_MS && Math.abs(delayMs - startMs) < NEAR_DATE_MS) {
      const text = `schedule.after: delayMs is ${delayMs}, which is a date, and would delay ${action} by ${Math.round(delayMs / YEAR_MS)} years; use schedule.at for a date`;
      throw new MeshError("MESH_DELAY_IS_DATE", text);
    }
    const dueMs = startMs + delayMs;
    return this.#add({ dueMs, isDelay: true }, action, args);
  }

  at(time: Date | number, action: string, ...args: unknown[]): number {
    const dueMs = time instanceof Date ? time.getTime() : time;
    if (!isMs(dueMs, 0))
      throw new InvalidOptionError("schedule.at: time", time, "a Date, or ms since the epoch");
    checkDateUnit("schedule.at: time", dueMs, wallNowMs(this.#clock), "use schedule.after");
    return this.#add({ dueMs }, action, args);
  }

  every(periodMs: number, action: string, ...args: unknown[]): number {
    checkMs("schedule.every: periodMs", periodMs, 1);
    const dueMs = this.#startOf(this.#transaction) + periodMs;
    return this.#add({ dueMs, everyMs: periodMs }, action, args);
  }

  cron(expression: string, action: string, options: CronOptions = {}): number {
    knownOptions("schedule.cron: options", options, CRON_OPTIONS);
    const { timeZone = "UTC", args = [] } = options;
    if (!Array.isArray(args))
      throw new InvalidOptionError(
        "schedule.cron: args",
        args,
        "an array of the action's arguments",
      );
    const cron = { expression, timeZone };
    const dueMs = firstCronMs(cron, this.#startOf(this.#transaction));
    return this.#add({ dueMs, cron }, action, args);
  }

  cancel(idOrAction: number | string): number {
    const table = this.#transaction.schedule;
    const calls = table.calls.filter(
      ({ id, action }) => id < 0 || (id !== idOrAction && action !== idOrAction),
    );
    const cancelled = table.calls.length - calls.length;
    if (cancelled > 0) this.#transaction.schedule = { ...table, calls };
    // Check the name only if nothing matched, so that calls of an action that has since been renamed can be cancelled.
    else if (typeof idOrAction === "string") this.#checkAction(idOrAction);
    return cancelled;
  }

  list(): ScheduledCall[] {
    // The runtime's own calls have negative ids.
    const calls = this.#transaction.schedule.calls.filter(({ id }) => id > 0);
    return calls.map(({ id, action, args, dueMs, everyMs, cron }) => ({
      id,
      action,
      args: this.#codec.decode(args) as unknown[],
      dueMs,
      ...(everyMs > 0 && { everyMs }),
      ...(cron && { cron: cron.expression, timeZone: cron.timeZone }),
    }));
  }

  #add(timing: Timing, action: string, given: unknown[]): number {
    this.#checkAction(action);
    const table = this.#transaction.schedule;
    const args = this.#codec.copyOf(given, "arguments");
    const id = table.lastId + 1;
    const createdMs = wallNowMs(this.#clock);
    const call = { id, action, args, everyMs: 0, failures: 0, createdMs, ...timing };
    const same = isPeriodic(call) ? table.calls.find((each) => isSame(each, call)) : undefined;
    if (same !== undefined) return same.id;
    if (table.calls.length >= MAX_SCHEDULED) {
      const text = `${this.#transaction.activation.name} has ${MAX_SCHEDULED} scheduled calls, which is the limit; cancel some`;
      throw new MeshError("MESH_SCHEDULE_LIMIT", text);
    }
    call.id = this.#transaction.run?.nextScheduleId() ?? id;
    this.#transaction.schedule = withCall(table, call);
    return call.id;
  }

  #checkAction(action: string): void {
    const { actions, signals, outline } = this.#transaction.kind;
    if (signals?.has(action))
      throw new InvalidOptionError(
        "schedule: action",
        action,
        "an action; a signal cannot be scheduled",
      );
    if (!actions.has(action)) throw unknownAction(outline, action);
  }
}

function isSame(one: ScheduleEntry, other: ScheduleEntry): boolean {
  return (
    one.action === other.action &&
    one.everyMs === other.everyMs &&
    one.cron?.expression === other.cron?.expression &&
    one.cron?.timeZone === other.cron?.timeZone &&
    Buffer.compare(one.args, other.args) === 0
  );
}

function isMs(value: unknown, least: number): boolean {
  return typeof value === "number" && value >= least && value <= LAST_MS;
}

function checkMs(field: string, value: unknown, least: number): void {
  if (!isMs(value, least)) throw new InvalidOptionError(field, value, `ms from ${least} up`);
}
