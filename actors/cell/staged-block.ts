/** The offset of a block's first record. 0 stands for none. */
const START = 1;

/** An item of a turn's list that is no plain tell: a tell with options, or an ask or a task that follows a tell. */
export interface StagedSend {
  /** The agent whose mailbox it will enter, if any. */
  readonly target: number | undefined;
  /** Called once, when the turn's tells leave or are dropped. */
  release(areDropped: boolean): void;
}

/** Memory for the lists of `staged-effects.ts`. It is reused from its start whenever no list is left in it. */
export class StagedBlock {
  readonly words: Int32Array;
  readonly bytes: Uint8Array;
  /** The words that records may take. */
  readonly capacity: number;
  #end = START;
  #lists = 0;

  constructor(capacity: number) {
    this.capacity = capacity;
    this.words = new Int32Array(START + capacity);
    this.bytes = new Uint8Array(this.words.buffer);
  }

  /** Whether `size` more words fit. */
  fits(size: number): boolean {
    return this.#end + size <= START + this.capacity;
  }

  /** Takes `size` words, which must fit, and returns their offset. */
  claim(size: number): number {
    this.#end += size;
    return this.#end - size;
  }

  addList(): void {
    this.#lists++;
  }

  removeList(): void {
    if (--this.#lists === 0) this.#end = START;
  }
}
