/** Number of consumed places that may accumulate before the queue is compacted. */
const CONSUMED = 1_024;

/** A first-in, first-out queue. Unlike an array's, its `shift` takes constant time at any length. */
export class Fifo<T> {
  #items: (T | undefined)[] = [];
  #first = 0;

  get length(): number {
    return this.#items.length - this.#first;
  }

  push(item: T): void {
    this.#items.push(item);
  }

  /** The item at `index`, counted from the oldest; undefined beyond the end. */
  at(index: number): T | undefined {
    return this.#items[this.#first + index];
  }

  /** Replaces the oldest item. The queue must not be empty. */
  replaceFirst(item: T): void {
    this.#items[this.#first] = item;
  }

  /** Removes and returns the oldest item; undefined if the queue is empty. */
  shift(): T | undefined {
    if (this.length === 0) return undefined;
    const item = this.#items[this.#first];
    this.#items[this.#first++] = undefined;
    if (this.#first > CONSUMED && this.#first >= this.length) {
      this.#items = this.#items.slice(this.#first);
      this.#first = 0;
    }
    return item;
  }

  /** A copy of the items, oldest first. */
  toArray(): T[] {
    return this.#items.slice(this.#first) as T[];
  }
}
