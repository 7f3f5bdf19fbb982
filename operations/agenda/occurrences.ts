/** Makes the records of a schedule's occurrences. */

import { thrownMessage } from "../../base/api/actor/error-details.ts";
import { InvalidOptionError, MeshError } from "../../base/api/actor/errors.ts";
import { defined } from "../../base/coordination/primitives/values.ts";
import { Deferred, isThenable } from "../../base/platform/promises.ts";
import type { Scheduler } from "../../base/platform/scheduler.ts";
import { MAX_WINDOW_MS } from "../orchestrator/operation-plan.ts";
import type { Selector } from "../orchestrator/selection.ts";
import type { AgendaRecord } from "./agenda-record.ts";
import type { AgendaStore } from "./agenda-store.ts";
import type { DeviceWithdrawals } from "./device-withdrawals.ts";
import type { Times } from "./schedule-times.ts";
import { type RecordPorts, spelledRecord, type TimedCall } from "./timed-call.ts";

/** How long an async `payload` may take, ms. Later operations that are overdue wait for it. */
const PAYLOAD_MS = 30_000;

/** A schedule whose options have been checked. */
export interface CheckedSchedule extends Times {
  readonly name: string;
  /** The message, or a function that makes it from T. */
  readonly payload: unknown;
  /** Each occurrence's call, without `id`, `at`, `payload` and `windowMs`. */
  readonly call: TimedCall;
  readonly windowMs: number | undefined;
}

/** The times of one occurrence, ms. */
export interface OccurrenceTimes {
  /** T, since the epoch. */
  readonly dateMs: number;
  /** The time to the following T; undefined if none is known. */
  readonly gapMs: number | undefined;
  readonly windowMs: number;
}

/** Dependencies of {@link Occurrences}. */
export interface OccurrencePorts extends Omit<RecordPorts, "marginMs"> {
  readonly selector: Pick<Selector, "capabilitiesIn" | "checkSpelling" | "storedIn">;
  readonly store: AgendaStore;
  readonly withdrawals: Pick<DeviceWithdrawals, "idForDevices">;
  readonly later: Scheduler;
}

/** The id of a schedule's occurrence at `dateMs`, ms since the epoch. */
export function occurrenceId(schedule: string, dateMs: number): string {
  return `${schedule}@${new Date(dateMs).toISOString()}`;
}

/** The window of an occurrence, ms. `untilNextMs` is the time to the next T that is not cancelled, if that is known. */
export function windowOf({ windowMs }: CheckedSchedule, untilNextMs: number | undefined): number {
  return Math.min(windowMs ?? untilNextMs ?? MAX_WINDOW_MS, untilNextMs ?? Infinity);
}

/** The times of a stored occurrence. */
export function timesOf({ request: { dateMs }, gapMs, windowMs }: AgendaRecord): OccurrenceTimes {
  return { dateMs, gapMs, windowMs };
}

/** The times that a schedule gives the occurrence at `dateMs`, if the next one is not cancelled. Throws what `nextMs` throws. */
export function timesAt(schedule: CheckedSchedule, dateMs: number): OccurrenceTimes {
  const followingMs = schedule.nextMs(dateMs);
  const gapMs = followingMs && followingMs - dateMs;
  return { dateMs, gapMs, windowMs: windowOf(schedule, gapMs) };
}

/** An occurrence waits as a record without a payload, and gets that when it begins. */
export class Occurrences {
  readonly #ports: OccurrencePorts;

  constructor(ports: OccurrencePorts) {
    this.#ports = ports;
  }

  /** Throws InvalidOptionError if a schedule's selection is unknown or cannot act ahead, or its fixed payload cannot be sent. */
  check(schedule: CheckedSchedule): void {
    const { name, call, payload } = schedule;
    this.#ports.selector.checkSpelling(
      call.options.select,
      call.operation.requiresCapabilities ?? [],
    );
    const { aheadMs = 0 } = call.operation;
    if (aheadMs > 0 && this.#ports.selector.storedIn(call.options.select).length > 0)
      throw new InvalidOptionError(
        `schedules.${name}.aheadMs`,
        aheadMs,
        "no value, because only fixed agents can act ahead",
      );
    if (typeof payload === "function") return;
    try {
      this.#recordOf(schedule, { dateMs: 0, gapMs: undefined, windowMs: 0 }, payload);
    } catch (error) {
      const expected = `a message that can be sent (${thrownMessage(error, 500)})`;
      throw new InvalidOptionError(`schedules.${name}.payload`, payload, expected);
    }
  }

  /** The stored record of an occurrence. */
  find(schedule: string, dateMs: number): AgendaRecord | undefined {
    return this.#ports.store.recordOf({
      id: occurrenceId(schedule, dateMs),
      dateMs,
      selection: "",
    });
  }

  /** The record of an occurrence that has yet to begin. */
  promised(schedule: CheckedSchedule, times: OccurrenceTimes): AgendaRecord {
    return this.#recordOf(schedule, times, undefined);
  }

  /**
   * The record with its payload. It is a promise only if the payload is one, so that an operation can be withdrawn before it is sent.
   * Fails with MESH_INVALID_OPTION, whose cause is what `payload` has thrown or why its value cannot be sent. `signal`
   * ends the wait for a promise in the same way.
   */
  made(
    schedule: CheckedSchedule,
    times: OccurrenceTimes,
    signal: AbortSignal,
  ): AgendaRecord | Promise<AgendaRecord> {
    const { name, payload } = schedule;
    const fail = (cause: unknown): never => {
      const text = `schedules.${name}.payload has failed, so no agent acts: ${thrownMessage(cause, 500)}`;
      throw new MeshError("MESH_INVALID_OPTION", text, { cause });
    };
    const recordWith = (value: unknown): AgendaRecord => this.#recordOf(schedule, times, value);
    try {
      const value: unknown =
        typeof payload === "function" ? payload(new Date(times.dateMs)) : payload;
      return isThenable(value)
        ? this.#inTime(value, signal).then(recordWith).catch(fail)
        : recordWith(value);
    } catch (error) {
      return fail(error);
    }
  }

  async #inTime(payload: PromiseLike<unknown>, signal: AbortSignal): Promise<unknown> {
    const late = new Deferred<never>();
    const cancel = this.#ports.later(PAYLOAD_MS, () =>
      late.reject(new Error(`its promise did not settle within ${PAYLOAD_MS} ms`)),
    );
    const abort = (): void => late.reject(signal.reason);
    signal.addEventListener("abort", abort, { once: true });
    try {
      return await Promise.race([payload, late.promise]);
    } finally {
      cancel();
      signal.removeEventListener("abort", abort);
    }
  }

  #recordOf(
    { name: schedule, call }: CheckedSchedule,
    { dateMs, gapMs, windowMs }: OccurrenceTimes,
    payload: unknown,
  ): AgendaRecord {
    const { selector, store, withdrawals } = this.#ports;
    const id = occurrenceId(schedule, dateMs);
    const operation = { ...call.operation, id, at: dateMs, payload };
    const options = { ...call.options, windowMs: Math.min(windowMs, MAX_WINDOW_MS) };
    const spelled = spelledRecord({ ...call, operation, options }, this.#ports, dateMs);
    const idForDevices = withdrawals.idForDevices(schedule, id, dateMs);
    const loads = selector.storedIn(options.select);
    const record = {
      ...spelled,
      request: { ...spelled.request, schedule, ...defined({ idForDevices }) },
      schedule,
      windowMs,
      calledMs: dateMs,
      isDelay: false,
      isRemembered: false,
      ...defined({ gapMs }),
      ...(loads.length > 0 && { loads }),
    };
    store.checkedSizeOf(record);
    return record;
  }
}
