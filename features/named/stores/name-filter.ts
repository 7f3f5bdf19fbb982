/** Bits of a filter: 1 MiB. With a million names, about one new name in twenty is a false positive. */
const BITS = 2 ** 23;

/** Maximum number of stored names for which a filter is built. */
export const MAX_FILTERED_NAMES = 2_000_000;

/**
 * A Bloom filter of the names in a store, by `hashOf`, in shared memory. The store's owner adds a name before it writes
 * the agent, and never removes one, so a name that the filter lacks is certainly not stored.
 */
export class NameFilter {
  readonly memory: SharedArrayBuffer;
  readonly #words: Int32Array;

  constructor(memory: SharedArrayBuffer = new SharedArrayBuffer(BITS / 8)) {
    this.memory = memory;
    this.#words = new Int32Array(memory);
  }

  add(hash: number): void {
    this.#set(firstBit(hash));
    this.#set(secondBit(hash));
  }

  mayHave(hash: number): boolean {
    return this.#isSet(firstBit(hash)) && this.#isSet(secondBit(hash));
  }

  #set(bit: number): void {
    Atomics.or(this.#words, bit >>> 5, 1 << (bit & 31));
  }

  #isSet(bit: number): boolean {
    return (Atomics.load(this.#words, bit >>> 5) & (1 << (bit & 31))) !== 0;
  }
}

function firstBit(hash: number): number {
  return hash & (BITS - 1);
}

function secondBit(hash: number): number {
  return Math.imul(hash, 0x9e3779b1) >>> (Math.clz32(BITS) + 1);
}
