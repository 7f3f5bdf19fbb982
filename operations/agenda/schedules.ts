import type { ThreadContext } from "../../actors/thread/context.ts";
import { InvalidOptionError, MeshError } from "../../base/api/actor/errors.ts";
import type { ScheduleStatus } from "../../base/api/mesh/open-operations-api.ts";
import { defined } from "../../base/coordination/primitives/values.ts";
import { wallNowMs } from "../../base/platform/clock.ts";
import { type AgendaRecord, dueDateOf, type ScheduleMark } from "./agenda-record.ts";
import type { DeviceWithdrawals } from "./device-withdrawals.ts";
import { type InheritedOccurrences, lost } from "./inherited-occurrences.ts";
import { type CheckedSchedule, occurrenceId, timesAt, timesOf } from "./occurrences.ts";
import { type Adoption, adopt, markAfter, storedTimeOf } from "./schedule-adoption.ts";
import { AGAIN_MS, failureOfTimes, ScheduleRun, type ScheduleRunPorts } from "./schedule-run.ts";
import { twinOf } from "./schedule-times.ts";

/** A mark that is further ahead of the clock is an incident, ms. */
const FAR_AHEAD_MS = 86_400_000;

const MOVED_AWAY = "a release has moved it to a time that has passed, or has removed it";

/** Dependencies of {@link Schedules}. */
export interface SchedulePorts extends ScheduleRunPorts {
  readonly thread: ThreadContext;
  readonly inherited: InheritedOccurrences;
  readonly withdrawals: DeviceWithdrawals;
  /** Aborts when this node ceases to lead; undefined while it does not lead. */
  term(): AbortSignal | undefined;
  wake(): void;
}

/** The declared schedules. A new orchestrator takes each over from what is stored, and then runs it. Times are ms since the epoch. */
export class Schedules {
  readonly #declared: ReadonlyMap<string, CheckedSchedule>;
  readonly #ports: SchedulePorts;
  /** By name: those that have been taken over. */
  readonly #runs = new Map<string, ScheduleRun>();
  /** By name: when to look at the schedule again. */
  readonly #dueMs = new Map<string, number>();
  /** The names whose begun occurrences are being examined or withdrawn. */
  #unsettled = new Set<string>();
  /** The names of those whose marks have been reported as far ahead. */
  readonly #ahead = new Set<string>();
  #wasHeld = false;

  constructor(schedules: readonly CheckedSchedule[], ports: SchedulePorts) {
    this.#declared = new Map(schedules.map((schedule) => [schedule.name, schedule]));
    this.#ports = ports;
  }

  get #nowMs(): number {
    return wallNowMs(this.#ports.thread.ports.clock);
  }

  /** Whether no operation may begin yet, because an earlier occurrence may have to come first. */
  get isSettling(): boolean {
    return this.#unsettled.size > 0;
  }

  /** The declared schedule with this name. */
  get(name: string): CheckedSchedule | undefined {
    return this.#declared.get(name);
  }

  /** Takes the schedules over, and ends those that are no longer declared. */
  begin(): void {
    const { store } = this.#ports;
    this.#runs.clear();
    this.#dueMs.clear();
    this.#unsettled = new Set();
    const stored = new Set(
      store.items.flatMap((item) => ("schedule" in item && item.schedule) || []),
    );
    for (const name of stored) this.#upgrade(name);
    for (const name of stored)
      if (!this.#declared.has(name)) void this.#settle(name, () => this.#remove(name));
    for (const schedule of this.#declared.values()) void this.#takeOver(schedule);
  }

  #recordsOf(name: string): AgendaRecord[] {
    return this.#ports.store.records.filter(({ schedule }) => schedule === name);
  }

  /** The first format does not say whether a begun occurrence has acted or ended, so one that is due counts as run. */
  #upgrade(name: string): void {
    const { store, keeping } = this.#ports;
    const mark = store.markOf(name);
    if (mark === undefined || mark.promise !== undefined) return;
    const records = this.#recordsOf(name);
    const due = records.filter((record) => dueDateOf(record) <= this.#nowMs);
    store.put(markAfter(mark, due));
    for (const record of records.filter(({ phase }) => phase === "begun")) {
      const isEnded = due.includes(record) && !keeping.isOpen(record);
      store.put({ ...record, mayHaveActs: true, ...(isEnded && { isEnded }) });
    }
  }

  async #settle(name: string, work: () => Promise<void>): Promise<void> {
    const unsettled = this.#unsettled;
    unsettled.add(name);
    try {
      await work();
    } catch (error) {
      this.#ports.raise(failureOfTimes(name, error));
      this.#dueMs.set(name, this.#nowMs + AGAIN_MS);
    } finally {
      unsettled.delete(name);
      this.#ports.wake();
    }
  }

  #takeOver(schedule: CheckedSchedule): Promise<void> {
    const { inherited, term } = this.#ports;
    const ownTerm = term();
    const examined = new Set<string>();
    return this.#settle(schedule.name, async () => {
      // A withdrawal that comes too late moves the mark, so the adoption is made again after them.
      while (term() === ownTerm) {
        const records = this.#recordsOf(schedule.name);
        const begun = records.filter(({ phase }) => phase === "begun");
        const run = begun.filter((record) => inherited.hasRun(record));
        const cancelled = records.filter(({ phase }) => phase === "cancelled");
        const adoption = adopt(
          schedule,
          markAfter(this.#markOf(schedule.name), run),
          cancelled,
          this.#nowMs,
        );
        const open = begun.filter(
          (each) => !each.isEnded && !run.includes(each) && !examined.has(each.messageId),
        );
        if (open.length === 0) return this.#continueFrom(adoption, schedule, run);
        for (const { messageId } of open) examined.add(messageId);
        await Promise.all(
          open.map((record) =>
            inherited.keepOrWithdraw(record, schedule, replacementOf(record, schedule, adoption)),
          ),
        );
      }
    });
  }

  #markOf(schedule: string): ScheduleMark {
    return this.#ports.store.markOf(schedule) ?? { schedule, afterMs: this.#nowMs, promise: null };
  }

  #continueFrom(adoption: Adoption, schedule: CheckedSchedule, run: readonly AgendaRecord[]): void {
    const { store, keeping, occurrences, ends } = this.#ports;
    const { name } = schedule;
    const { afterMs, promisedMs, missedMs, moved, lapsed } = adoption;
    const isMissed = missedMs !== undefined && occurrences.find(name, missedMs) === undefined;
    const twins = moved.flatMap(({ toMs }) =>
      toMs === undefined ? [] : this.#cancelledAt(schedule, toMs),
    );
    for (const record of [...lapsed, ...moved.map(({ record }) => record)]) store.remove(record);
    for (const record of twins) store.put(record);
    for (const record of lapsed) this.#raiseLapse(record);
    for (const record of run) keeping.noteCutOff(record);
    // The run adds the promise's gap.
    const promise =
      promisedMs === undefined ? null : { dateMs: promisedMs, gapMs: promisedMs - afterMs };
    const mark = this.#markOf(name);
    if (mark.afterMs !== afterMs || store.markOf(name) === undefined)
      store.put({ ...mark, afterMs, promise });
    if (isMissed) ends.missed(name, { dates: [missedMs], count: 1, why: MOVED_AWAY });
    const previousMs =
      run.length === 0 ? undefined : Math.max(...run.map(({ request }) => request.dateMs));
    this.#runs.set(name, new ScheduleRun(schedule, adoption, previousMs, this.#ports));
    this.#dueMs.delete(name);
  }

  #cancelledAt(schedule: CheckedSchedule, dateMs: number): AgendaRecord {
    const times = timesAt(schedule, dateMs);
    return { ...this.#ports.occurrences.promised(schedule, times), phase: "cancelled" };
  }

  #raiseLapse({ request: { id } }: AgendaRecord): void {
    this.#ports.raise(
      `the cancellation of ${id} has lapsed, because this release has no occurrence near that time. Check operations, and cancel what must not run`,
    );
  }

  /** Forgets a schedule that is no longer declared. Its occurrences that were due end as cancelled, or as lost if agents may have acted. */
  async #remove(name: string): Promise<void> {
    const { store, keeping, inherited, withdrawals, ends, term } = this.#ports;
    const ownTerm = term();
    const nowMs = this.#nowMs;
    const { afterMs, promise } = this.#markOf(name);
    const records = this.#recordsOf(name);
    const open = records.filter((record) => record.phase === "begun" && !record.isEnded);
    for (const record of open) withdrawals.add(record, undefined);
    const active = records.filter((record) => open.includes(record) || keeping.isOpen(record));
    const mayHaveActed = await Promise.all(active.map((record) => inherited.abandon(record)));
    if (term() !== ownTerm) return;
    const cutOff = open.filter((each) => mayHaveActed[active.indexOf(each)]);
    for (const record of cutOff) ends.ended(name, record.request.dateMs, lost(record));
    const due = open
      .filter((record) => dueDateOf(record) <= nowMs && !cutOff.includes(record))
      .map(({ request }) => request.dateMs);
    const isOverdue =
      promise &&
      promise.dateMs <= nowMs &&
      !records.some(({ request }) => request.dateMs === promise.dateMs);
    for (const dateMs of isOverdue ? [...due, promise.dateMs] : due) {
      const text = `${occurrenceId(name, dateMs)} was cancelled, because its schedule is no longer declared`;
      ends.ended(name, dateMs, { error: new MeshError("MESH_CANCELLED", text) });
    }
    for (const record of records) {
      if (record.phase === "cancelled" && record.request.dateMs > afterMs) this.#raiseLapse(record);
      keeping.forget(record);
    }
    store.remove(this.#markOf(name));
  }

  /** Has a schedule looked at again, or without `name` all of them. */
  reconsider(name?: string): void {
    for (const each of name === undefined ? this.#runs.keys() : [name])
      if (this.#runs.has(each)) this.#dueMs.delete(each);
  }

  /** Whether a record is an occurrence that its schedule has yet to pass or to report. */
  needs({ schedule, phase, isEnded, request }: AgendaRecord): boolean {
    if (schedule === undefined) return false;
    const isAhead = request.dateMs > (this.#ports.store.markOf(schedule)?.afterMs ?? 0);
    return !this.#runs.has(schedule) || isAhead || (phase === "begun" && !isEnded);
  }

  /** Looks after the begun occurrences that have not ended. Call it about once a second, and when the schedules have settled. */
  review(): void {
    const { store, inherited } = this.#ports;
    for (const record of store.records) {
      const { schedule, phase, isEnded } = record;
      if (schedule !== undefined && phase === "begun" && !isEnded && !this.#unsettled.has(schedule))
        inherited.review(record);
    }
  }

  /** Issues the occurrences that are due. With `isHeld`, no agent can act. Returns when to call it again. */
  refill(nowMs: number, isHeld: boolean): number {
    if (isHeld !== this.#wasHeld) this.reconsider();
    this.#wasHeld = isHeld;
    for (const [name, schedule] of this.#declared) {
      if (this.#unsettled.has(name) || (this.#dueMs.get(name) ?? nowMs) > nowMs) continue;
      this.#dueMs.delete(name);
      const run = this.#runs.get(name);
      if (run === undefined) void this.#takeOver(schedule);
      else this.#dueMs.set(name, run.advance(nowMs, isHeld));
      this.#checkClock(this.#markOf(name), nowMs);
    }
    return Math.min(...this.#dueMs.values());
  }

  #checkClock({ schedule, afterMs }: ScheduleMark, nowMs: number): void {
    if (afterMs <= nowMs + FAR_AHEAD_MS) this.#ahead.delete(schedule);
    else if (!this.#ahead.has(schedule)) {
      this.#ahead.add(schedule);
      this.#ports.raise(
        `the schedule ${schedule} has come as far as ${new Date(afterMs).toISOString()}, and nothing of it runs before the clock gets there. If the clock is right now, run: operations reset ${schedule}`,
      );
    }
  }

  /** See `Operations.schedules`. `marks` are those in the store. */
  statusOf(marks: readonly ScheduleMark[]): ScheduleStatus[] {
    const byName = new Map(marks.map((mark) => [mark.schedule, mark]));
    return Array.from(this.#declared.keys(), (name) => {
      const { afterMs = 0, outcome: last } = byName.get(name) ?? {};
      const silentUntilMs = afterMs > this.#nowMs + FAR_AHEAD_MS ? afterMs : undefined;
      return { name, ...defined({ last, silentUntilMs }) };
    });
  }

  /** See `Operations.resetSchedule`. The new mark is not stored yet when it resolves. */
  async reset(name: string): Promise<void> {
    const { store, keeping } = this.#ports;
    const schedule = this.#declared.get(name);
    if (schedule === undefined) {
      const names = [...this.#declared.keys()].slice(0, 10).join(", ");
      throw new InvalidOptionError(
        "schedule",
        name,
        `a declared schedule (${names || "there is none"})`,
      );
    }
    const nowMs = this.#nowMs;
    // Acts that run ahead of their T put the mark ahead too.
    const isAhead = this.#markOf(name).afterMs > nowMs + (schedule.call.operation.aheadMs ?? 0);
    if (!isAhead || this.#unsettled.has(name))
      throw new InvalidOptionError(
        "schedule",
        name,
        "one that has run ahead of the clock; this one needs no reset",
      );
    this.#runs.delete(name);
    store.put({ schedule: name, afterMs: nowMs, promise: null });
    for (const record of this.#recordsOf(name))
      if (record.phase === "waiting" || (record.phase === "begun" && record.isEnded))
        keeping.forget(record);
    await this.#takeOver(schedule);
  }
}

/** The T that replaces a begun occurrence; undefined if none does, or if that is cancelled. */
function replacementOf(
  record: AgendaRecord,
  schedule: CheckedSchedule,
  { afterMs, promisedMs = Number.POSITIVE_INFINITY, moved }: Adoption,
): number | undefined {
  const twinMs = twinOf(schedule, afterMs, storedTimeOf(timesOf(record)));
  const isCancelled = moved.some(({ toMs }) => toMs === twinMs);
  return twinMs === undefined || twinMs < promisedMs || isCancelled ? undefined : twinMs;
}
