import { thrownMessage } from "../../api/actor/error-details.ts";
import { InvalidOptionError } from "../../api/actor/errors.ts";
import { defined } from "../../coordination/primitives/values.ts";
import { MAX_WINDOW_MS } from "../orchestrator/operation-plan.ts";
import { type AgendaRecord, REMEMBERED_MS, type ScheduleMark } from "./agenda-record.ts";
import type { AgendaStore } from "./agenda-store.ts";
import { newTag, type RecordPorts, spelledRecord, type TimedCall } from "./timed-call.ts";

/** A schedule that has no next occurrence is asked again after this time, ms. */
const AGAIN_MS = 3_600_000;
/** The next occurrence is issued this long before the acts of the previous one, ms. */
const OVERLAP_MS = 2_000;
/** Maximum occurrences of one schedule that are examined in a row. */
const MAX_STEPS = 200;

/** A schedule whose options have been checked. */
export interface CheckedSchedule {
  readonly name: string;
  /** The first T after a date, both in ms since the epoch; undefined if none is known. May throw. */
  nextMs(afterMs: number): number | undefined;
  /** May throw. */
  payloadAt(dateMs: number): unknown;
  /** Each occurrence's call, without `id`, `at`, `payload` and `windowMs`. */
  readonly call: TimedCall;
  readonly windowMs: number | undefined;
}

/** Dependencies of {@link Schedules}. */
export interface SchedulePorts extends Omit<RecordPorts, "marginMs"> {
  readonly store: AgendaStore;
  /** Makes an occurrence wait for its turn. Throws if it is not valid. */
  issue(record: AgendaRecord): void;
  raise(schedule: string, error: string): void;
}

/** Issues each schedule's occurrences: the one whose window is open, and the next. All times are ms since the epoch. */
export class Schedules {
  readonly #schedules: readonly CheckedSchedule[];
  readonly #ports: SchedulePorts;
  /** By name: when to look at the schedule again. */
  readonly #dueMs = new Map<string, number>();

  constructor(schedules: readonly CheckedSchedule[], ports: SchedulePorts) {
    this.#schedules = schedules;
    this.#ports = ports;
  }

  /** Notes the start of the new schedules, and forgets those that are no longer declared. */
  begin(nowMs: number): void {
    const { store, thread } = this.#ports;
    for (const mark of store.marks)
      if (!this.#schedules.some(({ name }) => name === mark.schedule)) store.remove(mark);
    for (const { name: schedule } of this.#schedules)
      if (store.markOf(schedule) === undefined)
        store.put({ schedule, afterMs: nowMs, tag: newTag(thread) });
    this.reconsider();
  }

  /** Has all schedules looked at again: the clock was set, or an occurrence has ended. */
  reconsider(): void {
    this.#dueMs.clear();
  }

  /** Call it before an occurrence's record is removed, so that it does not run again. */
  retire({ schedule, request: { dateMs } }: AgendaRecord): void {
    const { store } = this.#ports;
    const mark = schedule === undefined ? undefined : store.markOf(schedule);
    if (mark !== undefined && mark.afterMs < dateMs) store.put({ ...mark, afterMs: dateMs });
  }

  /** Whether the schedule of a stored occurrence still makes it, with the same payload and options. */
  makes(record: AgendaRecord, isSame: (made: AgendaRecord) => boolean): boolean {
    const schedule = this.#schedules.find(({ name }) => name === record.schedule);
    if (schedule === undefined) return false;
    const { dateMs } = record.request;
    try {
      return (
        this.#hasTime(schedule, dateMs) &&
        isSame(this.#occurrence(schedule, dateMs, record.windowMs))
      );
    } catch {
      // `refill` reports the error. What was stored is then the best that is known.
      return true;
    }
  }

  /** Issues the occurrences that are due. Returns when to call it again. */
  refill(nowMs: number): number {
    for (const schedule of this.#schedules) {
      const { name } = schedule;
      if ((this.#dueMs.get(name) ?? nowMs) > nowMs) continue;
      try {
        this.#dueMs.set(name, this.#fill(schedule, nowMs));
      } catch (error) {
        this.#ports.raise(name, thrownMessage(error, 500));
        this.#dueMs.set(name, nowMs + AGAIN_MS);
      }
    }
    return Math.min(...this.#dueMs.values());
  }

  #fill(schedule: CheckedSchedule, nowMs: number): number {
    const { store, issue } = this.#ports;
    const aheadMs = OVERLAP_MS + (schedule.call.operation.aheadMs ?? 0);
    let dateMs = this.#latestMs(schedule, nowMs);
    for (let step = 0; dateMs !== undefined; step++) {
      if (step === MAX_STEPS)
        throw new InvalidOptionError(
          `schedules.${schedule.name}`,
          undefined,
          `at most ${MAX_STEPS} occurrences within ${aheadMs} ms`,
        );
      const followingMs = schedule.nextMs(dateMs);
      const gapMs = followingMs === undefined ? undefined : followingMs - dateMs;
      const windowMs = Math.min(schedule.windowMs ?? gapMs ?? MAX_WINDOW_MS, gapMs ?? Infinity);
      let known = store.recordOf({ id: idOf(schedule, dateMs), dateMs, selection: "" });
      if (known === undefined && dateMs + windowMs > nowMs) {
        const occurrence = {
          ...this.#occurrence(schedule, dateMs, windowMs),
          ...defined({ gapMs }),
        };
        known = this.#takeOverCancellation(schedule, occurrence);
        if (known === undefined) issue(occurrence);
      }
      if (dateMs - aheadMs > nowMs && known?.phase !== "cancelled") return dateMs - aheadMs;
      dateMs = followingMs;
    }
    return nowMs + AGAIN_MS;
  }

  /**
   * Stores an occurrence as cancelled, and returns that record, if it is a cancelled one that a release has moved: the schedule
   * no longer has the cancelled T, and this one is nearer to it than half the time to the occurrence that followed it.
   */
  #takeOverCancellation(
    schedule: CheckedSchedule,
    occurrence: AgendaRecord,
  ): AgendaRecord | undefined {
    const { store, thread } = this.#ports;
    const moved = store.records.find(
      ({ schedule: name, phase, request: { dateMs }, gapMs, windowMs }) =>
        name === schedule.name &&
        phase === "cancelled" &&
        Math.abs(dateMs - occurrence.request.dateMs) < (gapMs ?? windowMs) / 2 &&
        !this.#hasTime(schedule, dateMs),
    );
    if (moved === undefined) return undefined;
    const cancelled: AgendaRecord = { ...occurrence, phase: "cancelled" };
    store.put(cancelled);
    store.remove(moved);
    const fields = { operation: occurrence.request.id, cancelled: moved.request.id };
    thread.ports.log.info(fields, "a cancelled occurrence has moved, and stays cancelled");
    return cancelled;
  }

  /** An `at` may count from the previous occurrence, so it is also asked from the mark. May throw. */
  #hasTime(schedule: CheckedSchedule, dateMs: number): boolean {
    const { afterMs } = this.#ports.store.markOf(schedule.name) as ScheduleMark;
    return [dateMs - 1, afterMs].some((ms) => schedule.nextMs(ms) === dateMs);
  }

  /** The latest occurrence that is not in the future and may still run, or else the next. */
  #latestMs(schedule: CheckedSchedule, nowMs: number): number | undefined {
    const { afterMs } = this.#ports.store.markOf(schedule.name) as ScheduleMark;
    // A mark that is so far ahead is that of a clock that was wrong then, or is wrong now.
    const floorMs = afterMs > nowMs + REMEMBERED_MS ? nowMs : afterMs;
    let dateMs = schedule.nextMs(floorMs);
    for (let step = 1; dateMs !== undefined && dateMs <= nowMs; step++) {
      // After a long downtime, it halves the remaining time instead of going through every occurrence.
      const leapMs =
        step > MAX_STEPS ? schedule.nextMs(Math.ceil((dateMs + nowMs) / 2)) : undefined;
      const followingMs =
        leapMs !== undefined && leapMs <= nowMs ? leapMs : schedule.nextMs(dateMs);
      if (followingMs === undefined || followingMs > nowMs) break;
      dateMs = followingMs;
    }
    return dateMs;
  }

  #occurrence(schedule: CheckedSchedule, dateMs: number, windowMs: number): AgendaRecord {
    const { name, call } = schedule;
    const { tag } = this.#ports.store.markOf(name) as ScheduleMark;
    const operation = {
      ...call.operation,
      id: idOf(schedule, dateMs),
      at: dateMs,
      payload: schedule.payloadAt(dateMs),
    };
    const options = { ...call.options, windowMs: Math.min(windowMs, MAX_WINDOW_MS) };
    return {
      ...spelledRecord({ ...call, operation, options }, this.#ports, dateMs),
      schedule: name,
      windowMs,
      calledMs: dateMs,
      isDelay: false,
      isRemembered: false,
      // The same on every node, so that a node that takes over recognizes the occurrence.
      messageId: `${dateMs.toString(36)}-${tag}-0`,
    };
  }
}

function idOf({ name }: CheckedSchedule, dateMs: number): string {
  return `${name}@${new Date(dateMs).toISOString()}`;
}
