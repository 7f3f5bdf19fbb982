import { firstAfter } from "../../../../base/coordination/primitives/quantile.ts";
import { type Found, positionOf, type Query } from "../../queries/index-scan.ts";
import { type ByteString, utf8Of } from "../../stores/ordered-keys.ts";

/** The options that determine the order of a list. Without `orderBy`, it is ordered by key. */
export type ListOrder = Pick<Query, "orderBy" | "reverse" | "after">;

interface Entry {
  readonly found: Found;
  readonly position: ByteString;
}

/**
 * The first matches of a query, in order. The window contains every match up to its end position, and none beyond it.
 */
export class ListWindow {
  readonly #order: ListOrder;
  readonly #capacity: number;
  readonly #entries: Entry[] = [];
  readonly #byKey = new Map<string, Entry>();
  /** The last position that the window covers; undefined if it contains all matches. */
  #end: ByteString | undefined;

  /** `last` is where the scan of the index has stopped, unless it reached the end. */
  constructor(order: ListOrder, capacity: number, last: Found | undefined) {
    this.#order = order;
    this.#capacity = capacity;
    this.#end = last && this.#positionOf(last);
  }

  /** Adds, moves or, without `found`, removes an agent. */
  set(key: string, found: Found | undefined): void {
    const old = this.#byKey.get(key);
    if (old !== undefined) {
      this.#entries.splice(this.#indexAfter(old.position) - 1, 1);
      this.#byKey.delete(key);
    }
    if (found === undefined || !this.covers(found)) return;
    const entry = { found, position: this.#positionOf(found) };
    this.#entries.splice(this.#indexAfter(entry.position), 0, entry);
    this.#byKey.set(key, entry);
    if (this.#entries.length <= this.#capacity) return;
    this.#byKey.delete((this.#entries.pop() as Entry).found.key);
    this.#end = (this.#entries.at(-1) as Entry).position;
  }

  /** Whether a match falls within the range that the window covers. */
  covers(found: Found): boolean {
    const { orderBy, after } = this.#order;
    if (orderBy !== undefined && !Object.hasOwn(found.fields, orderBy)) return false;
    const position = this.#positionOf(found);
    if (after !== undefined && !this.#follows(position, after)) return false;
    return this.#end === undefined || !this.#follows(position, this.#end);
  }

  /** The first `limit` matches; undefined if some of them may be beyond the window. */
  first(limit: number): Found[] | undefined {
    if (this.#entries.length < limit && this.#end !== undefined) return undefined;
    return this.#entries.slice(0, limit).map(({ found }) => found);
  }

  #positionOf(found: Found): ByteString {
    const { orderBy } = this.#order;
    return orderBy === undefined ? utf8Of(found.key) : positionOf(found, orderBy);
  }

  #follows(position: ByteString, other: ByteString): boolean {
    return this.#order.reverse ? position < other : position > other;
  }

  #indexAfter(position: ByteString): number {
    return firstAfter(this.#entries, (entry) => this.#follows(entry.position, position));
  }
}
