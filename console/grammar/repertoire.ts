/** A multimap of what occurred together in training: the parameters of a meaning, or the values of a parameter. */

/** Distinct names by key, in insertion order. */
export class Repertoire {
  readonly #names: Map<string, readonly string[]>;

  constructor(written: Readonly<Record<string, readonly string[]>> = {}) {
    this.#names = new Map(Object.entries(written));
  }

  add(key: string, name: string): void {
    const names = this.of(key);
    if (!names.includes(name)) this.#names.set(key, [...names, name]);
  }

  of(key: string): readonly string[] {
    return this.#names.get(key) ?? [];
  }

  written(): Readonly<Record<string, readonly string[]>> {
    return Object.fromEntries(this.#names);
  }
}
