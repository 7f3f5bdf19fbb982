/** So many numbers back an entry is found without a map; a power of two. */
const RECENT = 16_384;

/**
 * Entries numbered from 1 on. Nearly all are gone soon: these stand in a ring, where they are found in a tenth of the
 * time that a map takes. Those that stay for long move to one.
 *
 * Each place of the ring uses its entry again. A new one would outlive the garbage collector's first look; and those of
 * a pool come in any order, so that each look at one waits for memory.
 */
export class NumberedEntries<T> {
  readonly #make: () => T;
  /** Numbers of the entries in the ring; NaN where there is none. */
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

  /** The number of the next one. */
  get next(): number {
    return this.#next;
  }

  /** Returns the next one, to be filled: it may have been another's. */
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

  /** Returns what is gone now; good until the next one is added. */
  take(number: number): T | undefined {
    const at = number & (RECENT - 1);
    const entry = this.get(number);
    if (entry === undefined) return undefined;
    this.#size--;
    if (this.#numbers[at] === number) this.#numbers[at] = Number.NaN;
    else this.#old.delete(number);
    return entry;
  }

  /** In the order of their numbers; those that are gone by then are left out. */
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
