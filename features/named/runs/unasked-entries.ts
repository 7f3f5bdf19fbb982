import { type Entry, isEffect } from "./stored/records.ts";

/** What the matching reads of an `Operation`. */
interface Asking extends Pick<Entry, "type" | "name"> {
  readonly request?: (() => string | undefined) | undefined;
}

/** The entry that an operation takes. `isForOtherArguments` if it was recorded for another request. */
interface Match {
  readonly entry: Entry;
  readonly isForOtherArguments: boolean;
}

/** What an operation and its entry have in common. */
export function matchKeyOf({ type, name }: Pick<Entry, "type" | "name">): string {
  return `${type} ${name}`;
}

/** The entries of earlier attempts that the code has not asked for yet. Matches the code's operations with them. */
export class UnaskedEntries {
  /** By {@link matchKeyOf}, oldest first. */
  readonly #entries = new Map<string, Entry[]>();

  constructor(entries: readonly Entry[]) {
    for (const entry of entries) {
      const key = matchKeyOf(entry);
      if (this.#entries.get(key)?.push(entry) === undefined) this.#entries.set(key, [entry]);
    }
  }

  get all(): Entry[] {
    return [...this.#entries.values()].flat();
  }

  /** Those with the type and name of an operation or entry, oldest first. */
  like(operation: Pick<Entry, "type" | "name">): readonly Entry[] {
    return this.#entries.get(matchKeyOf(operation)) ?? [];
  }

  /**
   * Removes and returns the entry of `operation`. Returns "new" if no entry has its name, and "unmatched" if those with
   * its name are all for other arguments. The keys in `varying` are matched by their name alone.
   */
  take(operation: Asking, varying: ReadonlySet<string> | undefined): Match | "new" | "unmatched" {
    const key = matchKeyOf(operation);
    const entries = this.#entries.get(key);
    if (entries === undefined || entries.length === 0) return "new";
    const request = operation.request?.();
    const same = entries.findIndex((entry) => (entry.request ?? request) === request);
    const isLoose = entries[0].order === undefined && !isEffect(entries[0].type);
    const isForOtherArguments = same < 0 && !isLoose;
    if (isForOtherArguments && !varying?.has(key)) return "unmatched";
    const [entry] = entries.splice(Math.max(0, same), 1);
    return { entry, isForOtherArguments };
  }

  /** Removes an entry that is among them. */
  remove(entry: Entry): void {
    const entries = this.#entries.get(matchKeyOf(entry)) as Entry[];
    entries.splice(entries.indexOf(entry), 1);
  }
}
