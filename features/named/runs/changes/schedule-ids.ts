/**
 * The ids of the calls that a run schedules. A tool's stored result or change may have such an id, so the id must mean
 * the same call in every attempt of the run.
 */
import type { StateCodec } from "../../state/state-codec.ts";
import type { Transaction } from "../../transaction.ts";
import type { Entry, IdRange, StoredRun } from "../stored/records.ts";
import { formerIdsOf } from "./run-1-changes.ts";
import { decodeChanges } from "./stored-changes.ts";

/** Gives ids to the new calls of a resumed run. */
export class ScheduleIds {
  /** The ids of the calls that the replay restores. */
  readonly #restored: ReadonlySet<number>;
  /** The ids that no other action has got. */
  readonly #own: readonly IdRange[];
  #lastId = 0;

  /** `committedId` is the `lastId` of the agent's committed schedule. */
  constructor(codec: StateCodec, { record, entries }: StoredRun, committedId: number) {
    this.#own = [...(record.scheduleIds ?? []), [committedId, Number.POSITIVE_INFINITY]];
    this.#restored = new Set(idsIn(codec, entries));
  }

  next(): number {
    do {
      const [after] = this.#own.find(([, last]) => last > this.#lastId) as IdRange;
      this.#lastId = Math.max(this.#lastId, after) + 1;
    } while (this.#restored.has(this.#lastId));
    return this.#lastId;
  }
}

/**
 * Keeps the ids that the tools of a failed run have scheduled from other actions, in the transaction `last`. Returns
 * the record's new `scheduleIds`.
 */
export function reserveScheduleIds(
  codec: StateCodec,
  last: Transaction,
  ranges: readonly IdRange[] | undefined,
  entries: readonly Entry[],
): readonly IdRange[] | undefined {
  const schedule = last.newSchedule ?? last.activation.schedule;
  const lastId = idsIn(codec, entries).reduce((most, id) => Math.max(most, id), schedule.lastId);
  if (lastId === schedule.lastId) return ranges;
  last.newSchedule = { ...schedule, lastId };
  return [...(ranges ?? []), [schedule.lastId, lastId]];
}

function idsIn(codec: StateCodec, entries: readonly Entry[]): number[] {
  return entries.flatMap((entry) => [
    ...formerIdsOf(codec, entry),
    ...decodeChanges(codec, entry).flatMap(({ change }) =>
      change.type === "schedule" ? change.added.map(({ id }) => id) : [],
    ),
  ]);
}
