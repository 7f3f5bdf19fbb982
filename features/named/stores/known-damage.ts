import { DAMAGED, isDamaged } from "./damage.ts";
import { readWrites } from "./row-writes.ts";

/** Maximum damaged agents that are remembered. Further ones are left to `check`. */
const MAX_KNOWN = 100;
const MARKER = Buffer.from(DAMAGED);

/**
 * The agents in which reads have met damage. Each is listed for as long as repeating that read meets damage, so no
 * write has to report a repair.
 */
export class KnownDamage {
  /** By name: repeats the read, and returns whether it is still damaged. */
  readonly #rechecks = new Map<string, () => boolean>();
  readonly #count: Int32Array;

  /** `count` gets the number of names, so that other threads need not ask while it is 0. */
  constructor(count: Int32Array = new Int32Array(1)) {
    this.#count = count;
  }

  note(name: string, isStillDamaged: () => boolean): void {
    if (this.#rechecks.size < MAX_KNOWN || this.#rechecks.has(name))
      this.#rechecks.set(name, isStillDamaged);
    Atomics.store(this.#count, 0, this.#rechecks.size);
  }

  /** The names, sorted. Throws the error of a read. */
  list(): string[] {
    for (const [name, isStillDamaged] of this.#rechecks)
      if (!isStillDamaged()) this.#rechecks.delete(name);
    Atomics.store(this.#count, 0, this.#rechecks.size);
    return [...this.#rechecks.keys()].sort();
  }
}

/** Whether a page of rows has a damaged one. */
export function hasDamagedRow(page: Uint8Array): boolean {
  // Searching the bytes first saves decoding each intact page.
  if (!Buffer.from(page.buffer, page.byteOffset, page.length).includes(MARKER)) return false;
  return Array.from(readWrites(page)).some(([, value]) => isDamaged(value));
}
