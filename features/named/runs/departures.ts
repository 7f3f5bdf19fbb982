import { type Entry, isEffect, type StoredRun } from "./stored/records.ts";

type Asked = Pick<Entry, "type" | "name">;

/**
 * Detects a replay whose code no longer matches the run's history (a "departure"), in the cases that the order of
 * outcomes does not reveal.
 */
export class Departures {
  /** For any first attempt, which has no history to depart from. */
  static readonly NONE: Departures = new Departures(undefined, false);

  /**
   * Steps that an earlier attempt began and did not finish, and that the code has not asked for again. For an ordinary
   * action, which has no steps, these are its calls.
   */
  readonly begun: Set<Entry> = new Set();
  /**
   * Whether the last attempt ended by a crash or a suspension, not by a failure. The code then sees the same data, and
   * must ask for the same steps. A retry after a failure may find that a step is no longer needed.
   */
  readonly #wasCutOff: boolean;
  /** Whether the last attempt ended by a departure, which leaves the steps that were cut off unfinished. */
  readonly #hasDeparted: boolean;
  /**
   * For each step name, how many more times the code may reuse a stored outcome. Filled only if the state has changed
   * since the last attempt.
   */
  readonly #reuses = new Map<string, number>();

  readonly #hasStateChanged: boolean;
  readonly #isOrdinary: boolean;

  /** `hasStateChanged` is true if the agent's state at this retry differs from its state at the last attempt. */
  constructor(stored: Pick<StoredRun, "record" | "entries"> | undefined, hasStateChanged: boolean) {
    this.#hasStateChanged = hasStateChanged;
    this.#wasCutOff = stored?.record.status === "open" && stored.record.failures === 0;
    this.#hasDeparted = stored?.record.errorCode === "MESH_STEP_ORDER";
    this.#isOrdinary = stored?.record.status === "ordinary";
    const names = new Set<string>();
    for (const entry of stored?.entries ?? []) {
      const { type, name, parent, order, seen, isUnchanged } = entry;
      const isOpen = seen !== undefined && order === undefined && !isUnchanged;
      if (this.#isOrdinary && isOpen && isEffect(type)) this.begun.add(entry);
      if (type !== "step" || parent >= 0 || (order ?? seen) === undefined) continue;
      if (!hasStateChanged) {
        if (order === undefined) this.begun.add(entry);
      } else if (names.has(name)) this.#reuses.set(name, 0);
      else if (order !== undefined) this.#reuses.set(name, 1);
      names.add(name);
    }
  }

  /** The same detection inside a step of the run `stored`, for those of its `entries` that were cut off. */
  inside({ record }: StoredRun, entries: readonly Entry[]): Departures {
    const inner = new Departures({ record, entries: [] }, false);
    for (const entry of this.#hasStateChanged ? [] : entries) {
      const { type, seen, order, endedMs } = entry;
      if (type === "step" && seen !== undefined && (order ?? endedMs) === undefined)
        inner.begun.add(entry);
    }
    return inner;
  }

  /** The first step in {@link begun}, which must not be empty. */
  get firstBegun(): Entry {
    return this.begun.values().next().value as Entry;
  }

  /**
   * Whether an action that returns now would skip a step that an earlier attempt began, and that may have had its
   * effect.
   */
  get isStepMissing(): boolean {
    if (this.#hasDeparted) return [...this.begun].some(({ endedMs }) => endedMs === undefined);
    return (this.#wasCutOff || this.#isOrdinary) && this.begun.size > 0;
  }

  /**
   * Whether a new operation could be a renamed version of a step in {@link begun}. If so, it must wait until the code
   * asks for that step.
   */
  replaces({ type }: Asked): boolean {
    if (this.#isOrdinary) return this.begun.size > 0 && isEffect(type);
    return this.begun.size > 0 && (type === "step" || (type === "call" && this.isStepMissing));
  }

  /**
   * Counts the code's request for a step, and returns whether the step could get the stored outcome of a different
   * step. Steps with the same name are told apart only by their order, and in a loop over the state, that order changes
   * with the state.
   */
  isAmbiguous({ type, name }: Asked): boolean {
    const left = type === "step" ? this.#reuses.get(name) : undefined;
    if (left === undefined) return false;
    this.#reuses.set(name, 0);
    return left === 0;
  }
}
