import { compareSequences } from "../../actors/thread/epoch-ids.ts";

/** Consecutive sequence numbers that share a page. */
const PAGE = 32;
/** A page has each value plus one, or 0, and then their count. */
const PAGE_CELLS = PAGE + 1;
/** The cells are moved together when at most this share of them is in use, unless there are few. */
const MIN_USED_SHARE = 1 / 8;
const FEW_CELLS = 1024 * PAGE_CELLS;

/**
 * Numbers from 0 up, by sequence number. A backlog's sequence numbers are nearly consecutive, so pages take a fifth of a `Map`'s
 * memory. They are outside the heap, whose young generation would grow with them. The fields are public so that they can be moved
 * to another thread.
 */
export class SequenceMap {
  /** By page number: the page's first cell. */
  pages: Map<number, number> = new Map();
  cells: Float64Array<ArrayBuffer> = new Float64Array(PAGE_CELLS);
  /** The first cells of the empty pages below the highest one in use. */
  freePages: number[] = [];
  size = 0;

  /** Rebuilds one that was cloned. */
  static of(fields: Pick<SequenceMap, "pages" | "cells" | "freePages" | "size">): SequenceMap {
    return Object.assign(new SequenceMap(), fields);
  }

  get(sequence: number): number | undefined {
    const number = Math.floor(sequence / PAGE);
    const page = this.pages.get(number);
    // Not `%`, which calls into the C library for numbers beyond 32 bits.
    return page === undefined ? undefined : valueIn(this.cells[page + (sequence - number * PAGE)]);
  }

  has(sequence: number): boolean {
    return this.get(sequence) !== undefined;
  }

  /** Returns the value that it replaces, if any. */
  set(sequence: number, value: number): number | undefined {
    const number = Math.floor(sequence / PAGE);
    const page = this.pages.get(number) ?? this.#addPage(number);
    const at = page + (sequence - number * PAGE);
    const replaced = valueIn(this.cells[at]);
    if (replaced === undefined) {
      this.cells[page + PAGE]++;
      this.size++;
    }
    this.cells[at] = value + 1;
    return replaced;
  }

  /** Removes a value and returns it; undefined if there is none. */
  take(sequence: number): number | undefined {
    const number = Math.floor(sequence / PAGE);
    const page = this.pages.get(number);
    if (page === undefined) return undefined;
    const at = page + (sequence - number * PAGE);
    const value = valueIn(this.cells[at]);
    if (value === undefined) return undefined;
    this.cells[at] = 0;
    this.size--;
    if (--this.cells[page + PAGE] === 0) this.#removePage(number, page);
    return value;
  }

  /** In the order in which one thread issues the sequence numbers. */
  *[Symbol.iterator](): IterableIterator<[sequence: number, value: number]> {
    const numbers = Float64Array.from(this.pages.keys());
    for (const number of numbers.sort((a, b) => compareSequences(a * PAGE, b * PAGE)))
      for (let at = 0, page = this.pages.get(number) as number; at < PAGE; at++) {
        const value = valueIn(this.cells[page + at]);
        if (value !== undefined) yield [number * PAGE + at, value];
      }
  }

  *keys(): IterableIterator<number> {
    for (const [sequence] of this) yield sequence;
  }

  #addPage(number: number): number {
    const page = this.freePages.pop() ?? this.pages.size * PAGE_CELLS;
    if (page === this.cells.length) {
      const larger = new Float64Array(2 * page);
      larger.set(this.cells);
      this.cells = larger;
    }
    this.pages.set(number, page);
    return page;
  }

  #removePage(number: number, page: number): void {
    this.pages.delete(number);
    this.freePages.push(page);
    const { cells, pages } = this;
    if (cells.length <= FEW_CELLS || pages.size * PAGE_CELLS > MIN_USED_SHARE * cells.length)
      return;
    this.cells = new Float64Array(cells.length / 2);
    this.freePages = [];
    let to = 0;
    for (const [each, from] of pages) {
      this.cells.set(cells.subarray(from, from + PAGE_CELLS), to);
      pages.set(each, to);
      to += PAGE_CELLS;
    }
  }
}

function valueIn(cell: number): number | undefined {
  return cell === 0 ? undefined : cell - 1;
}

/** A read-only view of a {@link SequenceMap}, whose values are computed at each access and not kept. */
export class MappedSequences<Value> {
  readonly #source: SequenceMap;
  readonly #change: (value: number) => Value;

  constructor(source: SequenceMap, change: (value: number) => Value) {
    this.#source = source;
    this.#change = change;
  }

  get size(): number {
    return this.#source.size;
  }

  get(sequence: number): Value | undefined {
    const value = this.#source.get(sequence);
    return value === undefined ? undefined : this.#change(value);
  }

  has(sequence: number): boolean {
    return this.#source.has(sequence);
  }

  keys(): IterableIterator<number> {
    return this.#source.keys();
  }

  /** In the order of the source. */
  *values(): IterableIterator<Value> {
    for (const [, value] of this.#source) yield this.#change(value);
  }
}
