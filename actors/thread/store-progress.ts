const [JOURNAL_BATCH, STORE_COMMITS] = [0, 1];

/**
 * How far the journal and the SQLite store have come, in shared memory. Each publishes its own position once that is on
 * disk, and records the other's with its next write. So a start notices if either has lost writes that the other
 * depends on, and neither waits for the other.
 */
export class StoreProgress {
  readonly memory: SharedArrayBuffer;
  readonly #words: BigInt64Array;

  constructor(memory: SharedArrayBuffer = new SharedArrayBuffer(16)) {
    this.memory = memory;
    this.#words = new BigInt64Array(memory);
  }

  /** The number of the journal's latest batch; 0 if it has none. */
  get journalBatch(): number {
    return Number(Atomics.load(this.#words, JOURNAL_BATCH));
  }

  set journalBatch(batch: number) {
    Atomics.store(this.#words, JOURNAL_BATCH, BigInt(batch));
  }

  /** The store's count of commits, a 32-bit integer that wraps around; 0 if it has none. */
  get storeCommits(): number {
    return Number(Atomics.load(this.#words, STORE_COMMITS));
  }

  set storeCommits(commits: number) {
    Atomics.store(this.#words, STORE_COMMITS, BigInt(commits));
  }
}

/** By how many commits the count `actual` falls short of `expected`; 0 if it does not, or if none is expected. */
export function missingCommits(actual: number, expected: number): number {
  return expected === 0 ? 0 : Math.max(0, (expected - actual) | 0);
}
