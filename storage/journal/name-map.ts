/** A map keyed by durable message id: origin and sequence. */
export class NameMap<Value> {
  readonly #origins = new Map<number, Map<number, Value>>();

  get(origin: number, sequence: number): Value | undefined {
    return this.#origins.get(origin)?.get(sequence);
  }

  set(origin: number, sequence: number, value: Value): void {
    const sequences = this.#origins.get(origin);
    if (sequences === undefined) this.#origins.set(origin, new Map([[sequence, value]]));
    else sequences.set(sequence, value);
  }

  /** Removes an entry and returns its value. */
  take(origin: number, sequence: number): Value | undefined {
    const sequences = this.#origins.get(origin);
    const value = sequences?.get(sequence);
    if (sequences?.delete(sequence) === true && sequences.size === 0) this.#origins.delete(origin);
    return value;
  }

  /** Removes the entries whose values pass the test. */
  deleteIf(test: (value: Value) => boolean): void {
    for (const [origin, sequences] of this.#origins) {
      for (const [sequence, value] of sequences) if (test(value)) sequences.delete(sequence);
      if (sequences.size === 0) this.#origins.delete(origin);
    }
  }
}
