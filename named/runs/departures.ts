import type { Entry, StoredRun } from "./records.ts";

type Asked = Pick<Entry, "type" | "name">;

/** Notices code that departs from a history in ways that the order of its outcomes does not show. */
export class Departures {
  /** Steps that an earlier attempt began and did not finish, and that the code has not asked for again. */
  readonly begun: Set<Entry> = new Set();
  /** The attempt was cut off, so the code has nothing new to decide by. A retry may find that its work is not needed. */
  readonly #wasCutOff: boolean;
  /** Only if the state has changed: by step name, how often the code may still ask for it. */
  readonly #reuses = new Map<string, number>();

  /** `hasStateChanged`: this retry finds another state than the last attempt did. */
  constructor(stored: StoredRun | undefined, hasStateChanged: boolean) {
    this.#wasCutOff = stored?.record.status === "open" && stored.record.failures === 0;
    const names = new Set<string>();
    for (const entry of stored?.entries ?? []) {
      const { type, name, parent, order, seen } = entry;
      if (type !== "step" || parent >= 0 || (order ?? seen) === undefined) continue;
      if (!hasStateChanged) {
        if (order === undefined) this.begun.add(entry);
      } else if (names.has(name)) this.#reuses.set(name, 0);
      else if (order !== undefined) this.#reuses.set(name, 1);
      names.add(name);
    }
  }

  /** Needs a step in {@link begun}. */
  get firstBegun(): Entry {
    return this.begun.values().next().value as Entry;
  }

  /** Whether an action that returns now has left out a step that may have had its effect. */
  get isStepMissing(): boolean {
    return this.#wasCutOff && this.begun.size > 0;
  }

  /** Whether a new operation may be a begun step under another name, and so has to wait until that is asked for. */
  replaces({ type }: Asked): boolean {
    return this.begun.size > 0 && (type === "step" || (this.#wasCutOff && type === "call"));
  }

  /**
   * Counts a request, and returns whether it could get the outcome of other work. Steps of one name are told apart only
   * by their order, which follows the state if they are made in a loop over it.
   */
  isAmbiguous({ type, name }: Asked): boolean {
    const left = type === "step" ? this.#reuses.get(name) : undefined;
    if (left === undefined) return false;
    this.#reuses.set(name, 0);
    return left === 0;
  }
}
