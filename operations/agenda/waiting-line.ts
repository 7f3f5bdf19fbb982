import { MeshError } from "../../base/api/actor/errors.ts";
import type { Clock } from "../../base/api/actor/ports.ts";
import { attempt } from "../../base/coordination/primitives/values.ts";
import { wallOffsetMs } from "../../base/platform/clock.ts";
import type { OperationEntry } from "../orchestrator/operation-entry.ts";
import { type AgendaRecord, dueDateOf, keyOf } from "./agenda-record.ts";
import { LOAD_MS, type SelectionSurveys, type Survey } from "./selection-survey.ts";

/** A selection is surveyed again this long before its operation would begin, ms. */
const LOOK_MS = 60_000;
/** Time that an overdue operation gets for its acts, besides twice its longest lead time, ms. */
const OVERDUE_MS = 100;
/** A selection that is no longer valid fails when its operation begins. */
const NO_AGENTS: Survey = { selected: 0, longestMs: 0, noticeMs: 0 };

/** An operation that waits for its turn. */
export interface Waiting {
  readonly entry: OperationEntry;
  readonly record: AgendaRecord;
}

/** When a turn comes: when the operation is to `begin`, earlier to `load` its named agents, or only when its acts are `due`. */
export type Notice = "load" | "begin" | "due";

interface Place extends Waiting {
  record: AgendaRecord;
  readonly notice: Notice;
  survey: Survey;
  isSurveyFinal: boolean;
  /** Whether it has been passed over at least once. */
  hasWaited: boolean;
  /** Ends the wait: with its turn, or with an error. */
  leave(failure?: { readonly error: unknown }): void;
}

/** The operations that are only records so far. It gives them their turns shortly before their T, and in that order. */
export class WaitingLine {
  readonly #clock: Clock;
  readonly #surveys: SelectionSurveys;
  readonly #places = new Set<Place>();
  /** The T of each overdue operation that has had its turn or was resumed, and that later ones must not overtake yet. */
  readonly #leading = new Map<OperationEntry, number>();
  /** The waits of {@link after}, with their dates. */
  readonly #followers = new Map<() => void, number>();
  /** When the overdue operations that have had their turns will probably have acted, ms of the mesh clock. */
  #overdueUntilMs = 0;

  constructor(clock: Clock, surveys: SelectionSurveys) {
    this.#clock = clock;
    this.#surveys = surveys;
  }

  /** In the order of their T. */
  get waiting(): Waiting[] {
    return this.#ordered();
  }

  #ordered(): Place[] {
    return [...this.#places].sort((a, b) => this.dateOf(a) - this.dateOf(b));
  }

  /** T, ms since the epoch. A delay does not follow the wall clock until the process ends. */
  dateOf({ entry, record }: Waiting): number {
    const { arrivalMs } = entry.known;
    return arrivalMs === 0 ? record.request.dateMs : arrivalMs + wallOffsetMs(this.#clock);
  }

  /**
   * Resolves when an operation is to begin, with whether it has had to wait. Rejects with MESH_NOBODY_IN_TIME if its window has
   * ended before that, and with the reason of its entry's signal.
   */
  turn({ entry, record }: Waiting, notice: Notice = "begin"): Promise<boolean> {
    const { signal } = entry.controller;
    return new Promise((resolve, reject) => {
      signal.throwIfAborted();
      const abort = (): void => place.leave({ error: signal.reason });
      const place: Place = {
        entry,
        record,
        notice,
        survey: NO_AGENTS,
        isSurveyFinal: false,
        hasWaited: false,
        leave: (failure) => {
          this.#places.delete(place);
          signal.removeEventListener("abort", abort);
          if (failure === undefined) resolve(place.hasWaited);
          else reject(failure.error);
        },
      };
      this.#survey(place);
      signal.addEventListener("abort", abort);
      this.#places.add(place);
    });
  }

  /** Continues with a record whose window has changed. */
  replace(record: AgendaRecord): void {
    for (const place of this.#places)
      if (keyOf(place.record) === keyOf(record)) place.record = record;
  }

  /** Looks at all selections again. */
  resurvey(): void {
    for (const place of this.#places) this.#survey(place);
  }

  #survey(place: Place): void {
    const { entry, record } = place;
    place.survey = attempt(() => this.#surveys.of(record)) ?? NO_AGENTS;
    const call = record.all && { kind: record.all.kind, action: record.all.action };
    entry.known = { ...entry.known, selected: place.survey.selected, call };
  }

  /** Makes later operations wait for an overdue one that another process began, until {@link release}. */
  holdFor(entry: OperationEntry, dateMs: number): void {
    this.#leading.set(entry, dateMs);
  }

  /** Resolves when no overdue operation whose T is before `dateMs` can be overtaken any more. */
  after(dateMs: number): Promise<void> {
    return new Promise((resolve) => this.#followers.set(resolve, dateMs));
  }

  #isBehind(dateMs: number): boolean {
    return [...this.#leading.values()].some((leadingMs) => leadingMs <= dateMs);
  }

  /** Whether an operation has had its turn after its T, so that later ones wait for it. */
  isLeading(entry: OperationEntry): boolean {
    return this.#leading.has(entry);
  }

  /** Call it when later operations cannot overtake this one any more. True if it has kept them waiting. */
  release(entry: OperationEntry): boolean {
    return this.#leading.delete(entry);
  }

  /**
   * Gives their turns to the operations whose notice, plus `marginMs`, has begun at `nowMs`; with `isHeld` to none. Returns when to
   * call it again. Both are ms since the epoch.
   */
  advance(nowMs: number, marginMs: number, isHeld: boolean): number {
    let nextMs = Number.POSITIVE_INFINITY;
    for (const place of this.#ordered()) {
      const dateMs = this.dateOf(place);
      const endMs = dateMs + place.record.windowMs;
      if (endMs <= nowMs) {
        // A schedule reports its own misses.
        if (place.record.schedule === undefined)
          place.leave({ error: windowHasEnded(place.record) });
        continue;
      }
      const isBlocked = isHeld || (dateMs <= nowMs && this.#isBehind(dateMs));
      const beginMs = isBlocked ? endMs : this.#beginMs(place, dateMs, nowMs, marginMs);
      if (beginMs > nowMs) {
        place.hasWaited = true;
        nextMs = Math.min(nextMs, beginMs);
        continue;
      }
      if (dateMs <= nowMs) {
        this.#leading.set(place.entry, dateMs);
        const untilMs = this.#clock.nowMs() + 2 * place.survey.longestMs + OVERDUE_MS;
        this.#overdueUntilMs = Math.max(this.#overdueUntilMs, untilMs);
      }
      place.leave();
    }
    const firstMs = this.#followers.size === 0 ? nowMs : this.#firstOverdueMs(nowMs);
    for (const [resolve, dateMs] of this.#followers)
      if (dateMs <= firstMs && this.#followers.delete(resolve)) resolve();
    return nextMs;
  }

  #firstOverdueMs(nowMs: number): number {
    const dates = [
      ...this.#leading.values(),
      ...Array.from(this.#places, (place) => this.dateOf(place)),
    ];
    return Math.min(...dates.filter((dateMs) => dateMs <= nowMs));
  }

  /** When to begin an operation, or to survey its selection again. */
  #beginMs(place: Place, dateMs: number, nowMs: number, marginMs: number): number {
    if (place.notice === "due") return dueDateOf(place.record);
    if (place.notice === "load") return dueDateOf(place.record) - LOAD_MS - marginMs;
    const dueMs = (): number => dateMs - place.survey.noticeMs - marginMs;
    if (!place.isSurveyFinal) {
      if (nowMs < dueMs() - LOOK_MS) return dueMs() - LOOK_MS;
      place.isSurveyFinal = true;
      this.#survey(place);
    }
    // Agents that cannot make T would be skipped. After T, they have the whole window.
    const { longestMs } = place.survey;
    const isTooLate = dateMs - nowMs < longestMs && longestMs < place.record.windowMs;
    const wasDelayed = place.hasWaited || place.entry.isResumed;
    if (isTooLate && wasDelayed) return dateMs;
    // It must not overtake an overdue operation. A sector keeps the order only of those that are both overdue.
    const actMs = dateMs - (place.record.operation.aheadMs ?? 0) - wallOffsetMs(this.#clock);
    const mayOvertake = this.#leading.size > 0 || actMs < this.#overdueUntilMs;
    return mayOvertake && dueMs() <= nowMs ? dateMs : dueMs();
  }

  /** Gives their turns at once to the operations that `isMeant` accepts. */
  hurry(isMeant: (waiting: Waiting) => boolean): void {
    for (const place of this.#ordered()) if (isMeant(place)) place.leave();
  }

  /** Rejects all that wait. */
  abandon(errorOf: (waiting: Waiting) => Error): void {
    for (const place of this.#places) place.leave({ error: errorOf(place) });
    this.#leading.clear();
    for (const resolve of this.#followers.keys()) resolve();
    this.#followers.clear();
  }
}

function windowHasEnded({ request: { id } }: AgendaRecord): MeshError {
  const text = `at: the window of the operation ${id} ended before it could begin, so no agent acts. The mesh was down, frozen or halted, or its clock was set`;
  return new MeshError("MESH_NOBODY_IN_TIME", text);
}
