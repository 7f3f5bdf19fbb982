import { MAX_SCHEDULED, type ScheduleEntry } from "../../schedules/schedule-table.ts";
import type { StateCodec } from "../../state/state-codec.ts";
import type { Entry, IdRange, StoredRun } from "../stored/records.ts";
import { decodeChanges } from "./stored-changes.ts";

/**
 * The ids of the calls that a resumed run schedules. Parallel steps may schedule theirs in another order than before, but
 * their stored results and changes have the first ids.
 */
export class ScheduleIds {
  /** By step: what it has scheduled in earlier attempts of the run. The calls of its failed attempts come last. */
  readonly #recorded = new Map<Entry, ScheduleEntry[]>();
  readonly #reserved = new Set<number>();
  readonly #taken = new Set<number>();
  /** The ids that no other action has got. */
  readonly #own: readonly IdRange[];
  #lastId = 0;

  /** `committedId` is the `lastId` of the agent's committed schedule. */
  constructor(codec: StateCodec, { record, entries }: StoredRun, committedId: number) {
    this.#own = [...(record.scheduleIds ?? []), [committedId, Number.POSITIVE_INFINITY]];
    for (const entry of entries) {
      const failed = callsIn(codec, entry.failures?.changes);
      const calls = [...callsIn(codec, entry.changes).slice(failed.length), ...failed];
      for (const { id } of calls) this.#reserved.add(id);
      for (const id of entry.scheduledIds ?? []) this.#reserved.add(id);
      if (calls.length > 0) this.#recorded.set(entry, calls);
    }
  }

  /** The id for a new call by `step`, or else by the action's own code. */
  forNew({ action, args }: ScheduleEntry, step: Entry | undefined): number {
    const recorded = (step && this.#recorded.get(step)) ?? [];
    const similar = recorded.filter((call) => call.action === action && this.#isFree(call.id));
    const same = similar.find((call) => Buffer.compare(call.args, args) === 0) ?? similar.at(0);
    return this.#take(same?.id ?? step?.scheduledIds?.find((id) => this.#isFree(id)));
  }

  /** The id for a call that a replay restores to a schedule with these `calls`. */
  forRestored({ id }: ScheduleEntry, calls: readonly ScheduleEntry[]): number {
    const isFree = this.#isOwn(id) && calls.every((call) => call.id !== id);
    return this.#take(isFree ? id : undefined);
  }

  #isFree(id: number): boolean {
    return this.#isOwn(id) && !this.#taken.has(id);
  }

  #isOwn(id: number): boolean {
    return this.#own.some(([after, last]) => id > after && id <= last);
  }

  #take(id: number = this.#unreserved()): number {
    this.#taken.add(id);
    return id;
  }

  #unreserved(): number {
    do {
      const [after] = this.#own.find(([, last]) => last > this.#lastId) as IdRange;
      this.#lastId = Math.max(this.#lastId, after) + 1;
    } while (this.#reserved.has(this.#lastId));
    return this.#lastId;
  }
}

/** Notes an id in an open step's entry, so that a replay gives it to no other code. Returns whether the entry has changed. */
export function reserveId(step: Entry, id: number): boolean {
  const ids = step.scheduledIds ?? [];
  if (step.order !== undefined || ids.length >= MAX_SCHEDULED || id <= (ids.at(-1) ?? 0))
    return false;
  ids.push(id);
  step.scheduledIds = ids;
  return true;
}

/**
 * `ranges` with the ids that these steps have taken since the `committedId`. A step's stored result may be such an id, so
 * it must not mean another action's call in a retry.
 */
export function withReservedIds(
  codec: StateCodec,
  ranges: readonly IdRange[] | undefined,
  entries: readonly Entry[],
  committedId: number,
): readonly IdRange[] | undefined {
  const last = entries
    .flatMap((entry) => callsIn(codec, entry.changes))
    .reduce((most, { id }) => Math.max(most, id), committedId);
  return last === committedId ? ranges : [...(ranges ?? []), [committedId, last]];
}

function callsIn(codec: StateCodec, encoded: Uint8Array | undefined): ScheduleEntry[] {
  const changes = encoded === undefined ? [] : decodeChanges(codec, encoded).others;
  return changes.flatMap((change) => (change.type === "schedule" ? change.added : []));
}
