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

  /** `value` must not be undefined. */
  set(sequence: number, value: Value): this {
    const number = Math.floor(sequence / PAGE);
    let page = this.pages.get(number);
    if (page === undefined) {
      page = new Array(PAGE + 1);
      page[PAGE] = 0;
      this.pages.set(number, page);
    }
    // Not `%`, which calls into the C library for numbers beyond 32 bits.
    const at = sequence - number * PAGE;
    if (page[at] === undefined) {
      (page[PAGE] as number)++;
      this.size++;
    }
    page[at] = value;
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

  /** In no particular order. */
  *[Symbol.iterator](): IterableIterator<[sequence: number, value: Value]> {
    for (const [number, page] of this.pages)
      for (let at = 0; at < PAGE; at++)
        if (page[at] !== undefined) yield [number * PAGE + at, page[at] as Value];
  }

  *keys(): IterableIterator<number> {
    for (const [sequence] of this) yield sequence;
  }

  *values(): IterableIterator<Value> {
    for (const [, value] of this) yield value;
  }
}
