import { isDeepStrictEqual } from "node:util";
import { thrownMessage } from "../../base/api/actor/error-details.ts";
import { type AgendaRecord, type ScheduleMark, windowEndOf } from "./agenda-record.ts";
import type { AgendaStore } from "./agenda-store.ts";
import { MAX_ENDS, type OccurrenceEnds } from "./occurrence-ends.ts";
import type { OccurrenceKeeping } from "./occurrence-keeping.ts";
import {
  type CheckedSchedule,
  type Occurrences,
  type OccurrenceTimes,
  windowOf,
} from "./occurrences.ts";
import { type Adoption, storedTimeOf } from "./schedule-adoption.ts";
import { UpcomingTimes } from "./schedule-times.ts";

/** A schedule that has no next occurrence is asked again after this time, ms. */
export const AGAIN_MS = 3_600_000;
/** The next occurrence is issued this long before the acts of the previous one, ms. */
const OVERLAP_MS = 2_000;
/** Maximum occurrences of one schedule that wait at once. */
const MAX_ISSUED = 200;

const WINDOW_ENDED =
  "the window ended before it could begin. The mesh was down, frozen or halted, or its clock was set";

/** Dependencies of {@link ScheduleRun}. */
export interface ScheduleRunPorts {
  readonly store: AgendaStore;
  readonly keeping: OccurrenceKeeping;
  readonly occurrences: Occurrences;
  readonly ends: OccurrenceEnds;
  /** Makes a stored occurrence wait for its turn. */
  issue(record: AgendaRecord): void;
  raise(text: string): void;
}

/** The incident for a schedule's `at` that has thrown. */
export function failureOfTimes(name: string, error: unknown): string {
  return `the schedule ${name} has failed, and is asked again in an hour: ${thrownMessage(error, 500)}`;
}

/** Takes one schedule from each T to the next, while this node leads. All times are ms since the epoch. */
export class ScheduleRun {
  readonly #schedule: CheckedSchedule;
  readonly #ports: ScheduleRunPorts;
  readonly #upcoming: UpcomingTimes;
  #afterMs: number;
  /** The latest T behind the mark that was not cancelled. Its window may still be open. */
  #previousMs: number | undefined;
  #nowMs = 0;
  #failedMs = Number.NEGATIVE_INFINITY;

  constructor(
    schedule: CheckedSchedule,
    { afterMs, promisedMs }: Adoption,
    previousMs: number | undefined,
    ports: ScheduleRunPorts,
  ) {
    this.#schedule = schedule;
    this.#ports = ports;
    this.#afterMs = afterMs;
    this.#previousMs = previousMs;
    const times = { nextMs: (ms: number) => this.#nextMs(ms), maxSteps: schedule.maxSteps };
    this.#upcoming = new UpcomingTimes(times, afterMs, promisedMs);
  }

  #nextMs(afterMs: number): number | undefined {
    try {
      return this.#schedule.nextMs(afterMs);
    } catch (error) {
      if (Math.abs(this.#nowMs - this.#failedMs) < AGAIN_MS) return undefined;
      this.#failedMs = this.#nowMs;
      this.#ports.raise(failureOfTimes(this.#schedule.name, error));
      return undefined;
    }
  }

  #recordAt(dateMs: number): AgendaRecord | undefined {
    return this.#ports.occurrences.find(this.#schedule.name, dateMs);
  }

  #dueMsOf(dateMs: number): number {
    return dateMs - (this.#schedule.call.operation.aheadMs ?? 0);
  }

  /** The times of the occurrence at `dateMs`, which the upcoming ones follow from `index` on. */
  #timesOf(dateMs: number, index: number): OccurrenceTimes {
    const followingMs = this.#upcoming.at(index);
    let endMs = followingMs;
    for (
      let i = index + 1;
      endMs !== undefined && this.#recordAt(endMs)?.phase === "cancelled";
      i++
    )
      endMs = this.#upcoming.at(i);
    const windowMs = windowOf(this.#schedule, endMs && endMs - dateMs);
    return { dateMs, gapMs: followingMs && followingMs - dateMs, windowMs };
  }

  /** Moves the mark past what is over, and issues what comes next. With `isHeld`, no agent can act. Returns when to call it again. */
  advance(nowMs: number, isHeld: boolean): number {
    this.#nowMs = nowMs;
    const misses = this.#passDue(isHeld);
    this.#storeMark();
    if (misses.count > 0)
      this.#ports.ends.missed(this.#schedule.name, { ...misses, why: WINDOW_ENDED });
    const previous = this.#previousMs === undefined ? undefined : this.#recordAt(this.#previousMs);
    if (previous?.phase === "begun" && windowEndOf(previous) > nowMs)
      this.#ports.keeping.setTimes(previous, {
        ...this.#timesOf(previous.request.dateMs, 0),
        gapMs: previous.gapMs,
      });
    return this.#issueNext(isHeld);
  }

  #passDue(isHeld: boolean): { dates: number[]; count: number; isCutShort: boolean } {
    const { keeping } = this.#ports;
    const upcoming = this.#upcoming;
    const misses = { dates: [] as number[], count: 0, isCutShort: false };
    for (let dateMs = upcoming.at(0); dateMs !== undefined; dateMs = upcoming.at(0)) {
      // An occurrence that was sent before a freeze may still be recalled.
      if (isHeld || this.#dueMsOf(dateMs) > this.#nowMs) break;
      const record = this.#recordAt(dateMs);
      const isOver =
        record !== undefined && (record.phase === "cancelled" || keeping.isSent(record));
      if (!isOver && dateMs + this.#timesOf(dateMs, 1).windowMs > this.#nowMs) break;
      if (record?.phase !== "cancelled") this.#previousMs = dateMs;
      this.#afterMs = dateMs;
      upcoming.shift();
      if (isOver) continue;
      if (record !== undefined) keeping.dropMissed(record, WINDOW_ENDED);
      if (misses.dates.push(dateMs) > MAX_ENDS) misses.dates.shift();
      if (++misses.count === this.#schedule.maxSteps)
        misses.isCutShort = upcoming.leap(this.#nowMs);
    }
    return misses;
  }

  #storeMark(): void {
    const { store } = this.#ports;
    const { name: schedule } = this.#schedule;
    const dateMs = this.#upcoming.at(0);
    const promise = dateMs === undefined ? null : storedTimeOf(this.#timesOf(dateMs, 1));
    const stored = store.markOf(schedule);
    const mark: ScheduleMark = {
      schedule,
      afterMs: this.#afterMs,
      promise,
      outcome: stored?.outcome,
    };
    if (!isDeepStrictEqual(mark, { outcome: undefined, ...stored })) store.put(mark);
  }

  #issueNext(isHeld: boolean): number {
    const { store, keeping, occurrences, issue } = this.#ports;
    const nowMs = this.#nowMs;
    let againMs = nowMs + AGAIN_MS;
    for (let i = 0, issued = 0; issued < MAX_ISSUED; i++) {
      const dateMs = this.#upcoming.at(i);
      if (dateMs === undefined) break;
      const dueMs = this.#dueMsOf(dateMs);
      const times = this.#timesOf(dateMs, i + 1);
      // While the mesh is held, the end of a window changes nothing.
      if (i === 0 && !(isHeld && dueMs <= nowMs))
        againMs = Math.min(againMs, dueMs > nowMs ? dueMs : dateMs + times.windowMs);
      const known = this.#recordAt(dateMs);
      if (known?.phase === "cancelled") continue;
      if (known === undefined) {
        const record = occurrences.promised(this.#schedule, times);
        store.put(record);
        issue(record);
      } else keeping.setTimes(known, times);
      issued++;
      if (dueMs - OVERLAP_MS > nowMs) return Math.min(againMs, dueMs - OVERLAP_MS);
      if (isHeld && dueMs <= nowMs && known?.isEnded !== true) break;
    }
    return againMs;
  }
}
