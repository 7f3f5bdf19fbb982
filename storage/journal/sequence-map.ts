import { compareSequences } from "../../actors/thread/epoch-ids.ts";

/** Consecutive sequence numbers that share a page. */
const PAGE = 32;

/**
 * A map by sequence number. A backlog's numbers are nearly consecutive, so pages take a fifth of a `Map`'s memory, and
 * no large table is ever copied. Its fields are public so that it can be cloned to another thread.
 */
export class SequenceMap<Value> {
  /** By page number: its values, followed by their count. */
  pages: Map<number, (Value | number | undefined)[]> = new Map();
  size = 0;

  /** Rebuilds one that was cloned. */
  static of<Value>({
    pages,
    size,
  }: Pick<SequenceMap<Value>, "pages" | "size">): SequenceMap<Value> {
    return Object.assign(new SequenceMap<Value>(), { pages, size });
  }

  get(sequence: number): Value | undefined {
    return this.pages.get(Math.floor(sequence / PAGE))?.[sequence % PAGE] as Value | undefined;
  }

  has(sequence: number): boolean {
    return this.get(sequence) !== undefined;
  }

  /** Stores a value, which must not be undefined. Returns the one that it replaces, if any. */
  swap(sequence: number, value: Value): Value | undefined {
    const number = Math.floor(sequence / PAGE);
    let page = this.pages.get(number);
    if (page === undefined) {
      page = new Array(PAGE + 1);
      page[PAGE] = 0;
      this.pages.set(number, page);
    }
    // Not `%`, which calls into the C library for numbers beyond 32 bits.
    const at = sequence - number * PAGE;
    const replaced = page[at] as Value | undefined;
    if (replaced === undefined) {
      (page[PAGE] as number)++;
      this.size++;
    }
    page[at] = value;
    return replaced;
  }

  /** `value` must not be undefined. */
  set(sequence: number, value: Value): this {
    this.swap(sequence, value);
    return this;
  }

  /** Removes a value and returns it; undefined if there is none. */
  take(sequence: number): Value | undefined {
    const number = Math.floor(sequence / PAGE);
    const page = this.pages.get(number);
    const at = sequence - number * PAGE;
    const value = page?.[at];
    if (page === undefined || value === undefined) return undefined;
    page[at] = undefined;
    this.size--;
    if (--(page[PAGE] as number) === 0) this.pages.delete(number);
    return value as Value;
  }

  /** In the order in which one thread issues the numbers. */
  *[Symbol.iterator](): IterableIterator<[sequence: number, value: Value]> {
    const numbers = [...this.pages.keys()].sort((a, b) => compareSequences(a * PAGE, b * PAGE));
    for (const number of numbers) {
      const page = this.pages.get(number) ?? [];
      for (let at = 0; at < PAGE; at++)
        if (page[at] !== undefined) yield [number * PAGE + at, page[at] as Value];
    }
  }

  *keys(): IterableIterator<number> {
    for (const [sequence] of this) yield sequence;
  }

  *values(): IterableIterator<Value> {
    for (const [, value] of this) yield value;
  }
}

/** A read-only view of a {@link SequenceMap}, whose values are computed at each access and not kept. */
export class MappedSequences<Source, Value> extends SequenceMap<Value> {
  readonly #source: SequenceMap<Source>;
  readonly #change: (value: Source) => Value;

  constructor(source: SequenceMap<Source>, change: (value: Source) => Value) {
    super();
    this.size = source.size;
    this.#source = source;
    this.#change = change;
  }

  override get(sequence: number): Value | undefined {
    const value = this.#source.get(sequence);
    return value === undefined ? undefined : this.#change(value);
  }

  override has(sequence: number): boolean {
    return this.#source.has(sequence);
  }

  override *[Symbol.iterator](): IterableIterator<[sequence: number, value: Value]> {
    for (const [sequence, value] of this.#source) yield [sequence, this.#change(value)];
  }

  override keys(): IterableIterator<number> {
    return this.#source.keys();
  }
}
