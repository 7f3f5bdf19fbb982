/** What a retry keeps of a history. */
import { type Entry, isKept } from "./stored/records.ts";

/**
 * Drops the outcomes of one history that are not final, so that the next attempt runs those operations again. Also
 * drops the dates that no effect has followed. Returns the entries that it has changed. `rollBackInside` is called for
 * each operation that will run again.
 */
export function rollBack(
  entries: readonly Entry[],
  rollBackInside: (entry: Entry) => void,
): Entry[] {
  const actedOn = entries.reduce((most, { seen = 0 }) => Math.max(most, seen), 0);
  const later = entries.filter(({ order = 0 }) => order > actedOn);
  for (const entry of entries) if (!isKept(entry, actedOn)) rollBackInside(entry);
  for (const entry of later) {
    entry.dateMs = undefined;
    if (!entry.isFinal) entry.order = undefined;
  }
  return later;
}
