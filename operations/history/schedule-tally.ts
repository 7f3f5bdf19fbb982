import { MeshError } from "../../base/api/actor/errors.ts";
import type { MeshEvents } from "../../base/api/mesh/mesh-events.ts";
import type { ScheduleCounts } from "../../base/api/services/live-api.ts";

type EndEvent = MeshEvents["operationEnded"];

/** Counts how the occurrences of the declared schedules end. */
export class ScheduleTally {
  readonly #counts: Map<string, ScheduleCounts>;

  constructor(schedules: readonly string[]) {
    this.#counts = new Map(
      schedules.map((schedule) => [schedule, { schedule, ended: 0, missed: 0 }]),
    );
  }

  /** Does not count a cancelled occurrence, or an operation that is no occurrence. */
  add({ schedule, result, error }: EndEvent): void {
    const counts = schedule === undefined ? undefined : this.#counts.get(schedule);
    if (counts === undefined || (error instanceof MeshError && error.code === "MESH_CANCELLED"))
      return;
    const missed = counts.missed + (result?.quorum.achieved ? 0 : 1);
    this.#counts.set(counts.schedule, { ...counts, ended: counts.ended + 1, missed });
  }

  list(): ScheduleCounts[] {
    return [...this.#counts.values()];
  }
}
