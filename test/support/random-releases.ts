// Releases of one schedule for the random histories, and the comparison of a run with the model.
import type { SeededRandom } from "../../testing/simulator/random.ts";
import type { Release, ScheduleModel } from "./schedule-model.ts";

/** Every T is a multiple of `slotMs`. The times repeat after `slots` of those. */
export interface Grid {
  readonly slotMs: number;
  readonly slots: number;
  readonly windows: readonly (number | undefined)[];
}

/** Draws each release from the one before, so that most changes are small. */
export class RandomReleases {
  readonly #chance: SeededRandom;
  readonly #grid: Grid;
  #times: number[];
  /** Set if the schedule counts this many slots from the last time. */
  #every: number | undefined;
  #windowMs: number | undefined;
  #version = 0;

  constructor(chance: SeededRandom, grid: Grid) {
    this.#chance = chance;
    this.#grid = grid;
    this.#times = this.#drawTimes();
    this.#windowMs = chance.pick(grid.windows);
  }

  #drawTimes(): number[] {
    return Array.from({ length: 1 + this.#chance.below(3) }, () =>
      this.#chance.below(this.#grid.slots),
    );
  }

  /** The next release; undefined if it does not declare the schedule. */
  draw(): Release | undefined {
    const chance = this.#chance;
    const { slotMs, slots, windows } = this.#grid;
    const change = chance.pick([
      "none",
      "move",
      "move",
      "move",
      "times",
      "every",
      "payload",
      "window",
      "remove",
    ]);
    if (change === "remove") return undefined;
    if (change === "move")
      this.#times = this.#times.map((slot) => (slot + slots + chance.below(5) - 2) % slots);
    if (change === "times") this.#times = this.#drawTimes();
    if (change === "times" || change === "every")
      this.#every = change === "every" ? 2 + chance.below(3) : undefined;
    if (change === "window") this.#windowMs = chance.pick(windows);
    if (change === "payload" || chance.happens(0.3)) this.#version++;
    const [times, every] = [this.#times, this.#every];
    const next = (afterMs: number) => {
      let slot = Math.floor(afterMs / slotMs) + (every ?? 1);
      while (every === undefined && !times.includes(slot % slots)) slot++;
      return slot * slotMs;
    };
    return Object.assign(
      { payload: `v${this.#version}`, windowMs: this.#windowMs, next },
      { times: every ?? times },
    );
  }
}

/** The option `schedules` of a release. `messageOf` wraps "T payload". */
export function schedulesOf(
  release: Release | undefined,
  messageOf = (text: string): unknown => text,
) {
  if (release === undefined) return {};
  const { next, payload, windowMs } = release;
  const at = (after: Date) => new Date(next(after.getTime()));
  return {
    dose: { at, windowMs, payload: (date: Date) => messageOf(`${date.getTime()} ${payload}`) },
  };
}

/** An `operationEnded` as the model has it. */
export function endOf({ arrivalMs, result, error }): string {
  if (result !== undefined)
    return `${arrivalMs} ${result.status === "SUCCESS" ? "ran" : result.status}`;
  const outcome = {
    MESH_CANCELLED: "cancelled",
    MESH_NOBODY_IN_TIME: "missed",
    MESH_CALL_UNCERTAIN: "uncertain",
  }[error.code];
  return `${arrivalMs} ${outcome ?? error.message}`;
}

/** What a run must have shown. The order of events is free, because a late result may follow a later miss. */
export function expectedOf({ acts, ends, lapses }: ScheduleModel) {
  return { acts, ends: ends.toSorted(), lapses, unreportedMisses: false };
}

/** What a run has shown, for {@link expectedOf}. `incidents` are their texts. */
export function observedOf(acts: string[], ends: string[], incidents: string[]) {
  const lapses = incidents.filter((text) => text.includes("has lapsed")).length;
  const hasMisses = ends.some((end) => end.endsWith("missed"));
  return {
    acts,
    ends: ends.toSorted(),
    lapses,
    unreportedMisses: hasMisses && incidents.length === lapses,
  };
}
