/** Number of recent entries that are found without a map lookup; a power of two. */
const RECENT = 16_384;

/**
 * Entries numbered from 1. Nearly all are short-lived and stay in a ring, where a lookup takes a tenth of the time of a
 * map lookup. Long-lived entries move to a map.
 *
 * Each ring slot reuses its entry object. A fresh object would survive a minor garbage collection, and pooled objects
 * would come in random order and cause cache misses.
 */
export class NumberedEntries<T> {
  readonly #make: () => T;
  /** The number of the entry in each ring slot; NaN for an empty slot. */
  readonly #numbers = new Float64Array(RECENT).fill(Number.NaN);
  readonly #recent: (T | undefined)[] = Array(RECENT).fill(undefined);
  readonly #old = new Map<number, T>();
  #size = 0;
  #next = 1;

  constructor(make: () => T) {
    this.#make = make;
  }

  get size(): number {
    return this.#size;
  }

  /** The number that the next entry gets. */
  get next(): number {
    return this.#next;
  }

  /** Returns the next entry for the caller to fill. It may hold an earlier entry's values. */
  add(): T {
    const number = this.#next++;
    const at = number & (RECENT - 1);
    const before = this.#numbers[at];
    this.#numbers[at] = number;
    this.#size++;
    const entry = this.#recent[at];
    if (entry !== undefined && Number.isNaN(before)) return entry;
    if (entry !== undefined) this.#old.set(before, entry);
    const made = this.#make();
    this.#recent[at] = made;
    return made;
  }

  get(number: number): T | undefined {
    const at = number & (RECENT - 1);
    return this.#numbers[at] === number ? this.#recent[at] : this.#old.get(number);
  }

  /** Removes and returns an entry. It is valid until the next `add`. */
  take(number: number): T | undefined {
    const at = number & (RECENT - 1);
    const entry = this.get(number);
    if (entry === undefined) return undefined;
    this.#size--;
    if (this.#numbers[at] === number) this.#numbers[at] = Number.NaN;
    else this.#old.delete(number);
    return entry;
  }

  /** Puts an entry back under a number that was taken. It may then be iterated out of order. */
  restore(number: number, entry: T): void {
    this.#old.set(number, entry);
    this.#size++;
  }

  /** The matching entries, in the iterator's order. Unlike that, it allocates nothing for the others. */
  filter(isWanted: (entry: T) => boolean): T[] {
    const found: T[] = [];
    for (const entry of this.#old.values()) if (isWanted(entry)) found.push(entry);
    if (this.#size === this.#old.size) return found;
    for (let number = Math.max(1, this.#next - RECENT); number < this.#next; number++) {
      const at = number & (RECENT - 1);
      const entry = this.#recent[at] as T;
      if (this.#numbers[at] === number && isWanted(entry)) found.push(entry);
    }
    return found;
  }

  /** Iterates in number order, skipping entries removed in the meantime. */
  *[Symbol.iterator](): Generator<[number: number, entry: T]> {
    yield* this.#old;
    if (this.#size === this.#old.size) return;
    for (let number = Math.max(1, this.#next - RECENT); number < this.#next; number++) {
      const at = number & (RECENT - 1);
      const entry = this.#recent[at];
      if (entry !== undefined && this.#numbers[at] === number) yield [number, entry];
    }
  }
}
