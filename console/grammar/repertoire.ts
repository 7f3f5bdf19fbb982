/** A multimap of what occurred together in training: the parameters of a meaning, or the values of a parameter. */

/** Distinct names by key, in insertion order. */
export type Repertoire = Record<string, readonly string[] | undefined>;

/** Adds a name under a key, unless it is there. */
export function addTo(repertoire: Repertoire, key: string, name: string): void {
  const names = repertoire[key] ?? [];
  if (!names.includes(name)) repertoire[key] = [...names, name];
}
