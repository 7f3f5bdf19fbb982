import { thrownMessage } from "../../base/api/actor/error-details.ts";
import { MeshError } from "../../base/api/actor/errors.ts";
import type { Clock } from "../../base/api/actor/ports.ts";
import type { MeshEvents } from "../../base/api/mesh/mesh-events.ts";
import type { MeshListeners } from "../../base/api/mesh/mesh-listeners.ts";
import type { ScheduleOutcome } from "../../base/api/mesh/open-operations-api.ts";
import { defined } from "../../base/coordination/primitives/values.ts";
import { codeOf, type Outcome } from "../orchestrator/open-operations.ts";
import { fromPlain, toPlain } from "../orchestrator/plain-result.ts";
import type { AgendaRecord, StoredEnd } from "./agenda-record.ts";
import type { AgendaStore } from "./agenda-store.ts";
import { occurrenceId } from "./occurrences.ts";

/** Maximum events for a series of misses, and for one schedule while they wait for a listener. */
export const MAX_ENDS = 100;
/** How long after the start events wait for the app's first listener, ms. */
const LISTENER_MS = 60_000;

type EndEvent = MeshEvents["operationEnded"];

/** Occurrences in a row that did not run. */
export interface Misses {
  /** The T of the latest {@link MAX_ENDS}, ms since the epoch. */
  readonly dates: readonly number[];
  readonly count: number;
  /** Whether there were more than `count`. */
  readonly isCutShort?: boolean;
  readonly why: string;
}

/** Dependencies of {@link OccurrenceEnds}. */
export interface EndPorts {
  readonly clock: Clock;
  readonly store: AgendaStore;
  readonly listeners: MeshListeners;
  /** Gets each end at once, also one whose event waits. */
  observe(event: EndEvent): void;
  raise(text: string): void;
}

/** Reports how occurrences end: as events, as incidents, and in their schedules' marks. */
export class OccurrenceEnds {
  readonly #ports: EndPorts;
  /** By schedule: the events that wait for a listener. */
  readonly #unheard = new Map<string, EndEvent[]>();
  #waitsUntilMs = 0;

  constructor(ports: EndPorts) {
    this.#ports = ports;
  }

  /** Call it once, when the app is about to get the mesh. */
  start(): void {
    this.#waitsUntilMs = this.#ports.clock.nowMs() + LISTENER_MS;
  }

  /** Continues with the store's events. */
  begin(): void {
    this.#unheard.clear();
    for (const item of this.#ports.store.items)
      if ("unheardOf" in item)
        this.#unheard.set(
          item.unheardOf,
          item.ends.map((end) => eventOf(item.unheardOf, end)),
        );
  }

  /** Reports the end of one occurrence. `shortfall` says why its result is a miss, if it is one. */
  ended(schedule: string, arrivalMs: number, outcome: Outcome, shortfall?: string): void {
    const id = occurrenceId(schedule, arrivalMs);
    const error = "error" in outcome ? outcome.error : undefined;
    if (codeOf(outcome) !== "MESH_CANCELLED") {
      const miss = error === undefined ? shortfall : thrownMessage(error, 500);
      const result = "result" in outcome ? countsOf(outcome) : undefined;
      this.#keepOutcome(schedule, { id, arrivalMs, ...defined({ result, miss }) });
      if (miss !== undefined) this.#ports.raise(`the occurrence ${id} has failed: ${miss}`);
    }
    this.#emit(schedule, [{ id, schedule, arrivalMs, ...outcome }]);
  }

  /** Reports occurrences that did not run, with one incident. */
  missed(schedule: string, { dates, count, isCutShort, why }: Misses): void {
    const events = dates.map((arrivalMs) => {
      const id = occurrenceId(schedule, arrivalMs);
      const error = new MeshError("MESH_NOBODY_IN_TIME", `${id} did not run: ${why}`);
      return { id, schedule, arrivalMs, error };
    });
    const { id, arrivalMs } = events[events.length - 1];
    const several = `${isCutShort ? "over " : ""}${count} occurrences, the last of them`;
    const what = count === 1 ? "the occurrence" : several;
    this.#keepOutcome(schedule, { id, arrivalMs, miss: why });
    this.#ports.raise(`the schedule ${schedule} has missed ${what} ${id}: ${why}`);
    this.#emit(schedule, events);
  }

  /** Reports that no agent has caught up on an occurrence that had skipped them all. Its event has come already. */
  noAct({ schedule, request: { id, dateMs } }: AgendaRecord): void {
    const miss = "all its agents were skipped, and none became available within its window";
    this.#keepOutcome(schedule as string, { id, arrivalMs: dateMs, miss });
    this.#ports.raise(`the occurrence ${id} has failed: ${miss}`);
  }

  #keepOutcome(schedule: string, outcome: ScheduleOutcome): void {
    const { store } = this.#ports;
    const mark = store.markOf(schedule);
    if (mark !== undefined && replaces(outcome, mark.outcome)) store.put({ ...mark, outcome });
  }

  #emit(schedule: string, events: readonly EndEvent[]): void {
    const { store, listeners, observe } = this.#ports;
    for (const event of events) observe(event);
    if (this.flush()) {
      for (const event of events) listeners.emit("operationEnded", event);
      return;
    }
    const unheard = [...(this.#unheard.get(schedule) ?? []), ...events].slice(-MAX_ENDS);
    this.#unheard.set(schedule, unheard);
    const ends = unheard.map(storedEndOf);
    // A result has its payload and its answers, so a hundred of them may be too large.
    while (!store.put({ unheardOf: schedule, ends }) && ends.length > 0) {
      const oldestResult = ends.findIndex(({ result }) => result !== undefined);
      ends.splice(Math.max(0, oldestResult), 1);
    }
  }

  /** Emits the events that wait, unless the app may still add its first listener. Returns whether it has. */
  flush(): boolean {
    const { clock, store, listeners } = this.#ports;
    if (!listeners.has("operationEnded") && clock.nowMs() < this.#waitsUntilMs) return false;
    // From now on, an event without a listener is one that the app does not want.
    this.#waitsUntilMs = 0;
    for (const [schedule, events] of this.#unheard) {
      this.#unheard.delete(schedule);
      for (const event of events) listeners.emit("operationEnded", event);
      store.remove({ unheardOf: schedule, ends: [] });
    }
    return true;
  }
}

/** The later outcome counts, except that a result without any act does not hide a miss. */
function replaces(outcome: ScheduleOutcome, stored: ScheduleOutcome | undefined): boolean {
  if (stored === undefined) return true;
  const isUndecided = ({ miss, result }: ScheduleOutcome): boolean => !miss && result?.ready === 0;
  if (stored.miss !== undefined && isUndecided(outcome)) return false;
  return (
    stored.arrivalMs <= outcome.arrivalMs || (outcome.miss !== undefined && isUndecided(stored))
  );
}

function countsOf({ result }: Extract<Outcome, { result: unknown }>): ScheduleOutcome["result"] {
  return { status: result.status, ready: result.ready, selected: result.selected };
}

function storedEndOf({ id, arrivalMs, result, error }: EndEvent): StoredEnd {
  if (result !== undefined) return { id, arrivalMs, result: toPlain(result, false) };
  const code = error instanceof MeshError ? error.code : "MESH_REQUEST";
  return { id, arrivalMs, error: { code, message: thrownMessage(error, 1000) } };
}

function eventOf(schedule: string, { id, arrivalMs, result, error }: StoredEnd): EndEvent {
  const resume = async (): Promise<never> => {
    throw new MeshError("MESH_NOTHING_LEFT", `resume: an earlier process has run ${id}`);
  };
  return {
    id,
    schedule,
    arrivalMs,
    ...(result && { result: fromPlain(result, null, resume) }),
    ...(error && { error: new MeshError(error.code, error.message) }),
  };
}
