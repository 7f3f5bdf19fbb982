/** Number of consumed slots that may accumulate before the queue is compacted. */
const GONE = 1_024;

/** A FIFO queue of ids that reuses its memory. */
export class IdQueue {
  readonly #ids: number[] = [];
  #first = 0;
  #end = 0;

  get length(): number {
    return this.#end - this.#first;
  }

  push(id: number): void {
    if (this.#first > GONE && this.#first > this.length) {
      this.#ids.copyWithin(0, this.#first, this.#end);
      this.#end -= this.#first;
      this.#first = 0;
    }
    this.#ids[this.#end++] = id;
  }

  /** Returns NaN if the queue is empty. */
  shift(): number {
    return this.#first === this.#end ? Number.NaN : this.#ids[this.#first++];
  }
}
