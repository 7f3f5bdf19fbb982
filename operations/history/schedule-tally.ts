import { MeshError } from "../../api/actor/errors.ts";
import { Listeners } from "../../api/mesh/listeners.ts";
import type { MeshEvents } from "../../api/mesh/mesh-events.ts";
import type { ScheduleCounts } from "../../api/services/live-api.ts";

type EndEvent = MeshEvents["operationEnded"];

/** Counts how the occurrences of the declared schedules end, and passes all ends on to the console. */
export class ScheduleTally {
  readonly watchers: Listeners<{ ended: EndEvent }> = new Listeners();
  readonly #counts: Map<string, ScheduleCounts>;

  constructor(schedules: readonly string[]) {
    this.#counts = new Map(
      schedules.map((schedule) => [schedule, { schedule, ended: 0, missed: 0 }]),
    );
  }

  /** Does not count a cancelled occurrence, or an operation that is no occurrence. */
  add(event: EndEvent): void {
    const { schedule, result, error } = event;
    this.watchers.emit("ended", event);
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
