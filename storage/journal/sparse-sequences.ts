import { compareSequences } from "../../actors/thread/epoch-ids.ts";

/** A slot has a sequence number and its value plus one, or 0 if it is free. */
const SLOT_CELLS = 2;
const MIN_SLOTS = 64;
/** The shares of the slots in use at which the table doubles and halves. */
const MAX_LOAD = 3 / 4;
const MIN_LOAD = 1 / 16;
/** 2³² divided by the golden ratio, which spreads numbers at any regular distance. */
const SPREAD = 0x9e3779b9;

/**
 * Numbers from 0 up, by sequence number. Unlike a `SequenceMap`, it suits numbers that are far apart, as those of events are.
 * It is a hash table outside the heap, where a `Map` of a million would take twice the memory. The fields are public so that
 * they can be moved to another thread.
 */
export class SparseSequences {
  cells: Float64Array<ArrayBuffer> = new Float64Array(MIN_SLOTS * SLOT_CELLS);
  size = 0;

  /** Rebuilds one that was cloned. */
  static of(fields: Pick<SparseSequences, "cells" | "size">): SparseSequences {
    return Object.assign(new SparseSequences(), fields);
  }

  get(sequence: number): number | undefined {
    const stored = this.cells[this.#find(sequence) + 1];
    return stored === 0 ? undefined : stored - 1;
  }

  /** Returns the value that it replaces, if any. */
  set(sequence: number, value: number): number | undefined {
    const { cells } = this;
    const at = this.#find(sequence);
    const stored = cells[at + 1];
    cells[at] = sequence;
    cells[at + 1] = value + 1;
    if (stored !== 0) return stored - 1;
    if (++this.size * SLOT_CELLS > MAX_LOAD * cells.length) this.#resize(2 * cells.length);
    return undefined;
  }

  /** Removes a value and returns it; undefined if there is none. */
  take(sequence: number): number | undefined {
    const { cells } = this;
    const mask = cells.length - 1;
    let free = this.#find(sequence);
    const stored = cells[free + 1];
    if (stored === 0) return undefined;
    // A search ends at a free slot, so the entries that have passed this one move up.
    for (let at = (free + SLOT_CELLS) & mask; cells[at + 1] !== 0; at = (at + SLOT_CELLS) & mask) {
      if (((at - this.#homeOf(cells[at])) & mask) < ((at - free) & mask)) continue;
      cells[free] = cells[at];
      cells[free + 1] = cells[at + 1];
      free = at;
    }
    cells[free + 1] = 0;
    const isSparse = --this.size * SLOT_CELLS < MIN_LOAD * cells.length;
    if (isSparse && cells.length > MIN_SLOTS * SLOT_CELLS) this.#resize(cells.length / 2);
    return stored - 1;
  }

  /** The values, in the order in which one thread issues the sequence numbers. */
  *values(): Generator<number> {
    const sequences = new Float64Array(this.size);
    for (let at = 0, next = 0; at < this.cells.length; at += SLOT_CELLS)
      if (this.cells[at + 1] !== 0) sequences[next++] = this.cells[at];
    sequences.sort();
    // If the numbers have wrapped, the oldest are the highest.
    const oldest = sequences.findIndex((each) => compareSequences(each, sequences[0]) < 0);
    for (let i = 0; i < sequences.length; i++)
      yield this.get(sequences[(Math.max(0, oldest) + i) % sequences.length]) as number;
  }

  /** The first cell of the number's slot, or of the free slot that it would get. */
  #find(sequence: number): number {
    const { cells } = this;
    let at = this.#homeOf(sequence);
    while (cells[at + 1] !== 0 && cells[at] !== sequence)
      at = (at + SLOT_CELLS) & (cells.length - 1);
    return at;
  }

  #homeOf(sequence: number): number {
    const mixed = Math.imul((sequence | 0) ^ ((sequence / 2 ** 32) | 0), SPREAD);
    return (mixed >>> (Math.clz32(this.cells.length) + 1)) & -SLOT_CELLS;
  }

  #resize(length: number): void {
    const before = this.cells;
    const cells = new Float64Array(length);
    this.cells = cells;
    for (let from = 0; from < before.length; from += SLOT_CELLS) {
      if (before[from + 1] === 0) continue;
      const to = this.#find(before[from]);
      cells[to] = before[from];
      cells[to + 1] = before[from + 1];
    }
  }
}
