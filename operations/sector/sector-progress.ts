import { mapWords, popCount } from "../../base/coordination/primitives/bitmap.ts";
import { fence } from "../../mailbox/fence.ts";

const HEADER_WORDS = 2;
/** Order of a sector's progress bitmaps, both in custody and in a report. */
export const ProgressMap = { DONE: 0, CONFLICT: 1, FAILED: 2, SKIPPED: 3, ACTED: 4 } as const;
export const PROGRESS_MAPS = 5;
const { DONE, CONFLICT, FAILED, SKIPPED, ACTED } = ProgressMap;
const MAPS = PROGRESS_MAPS;

/** Words of shared memory for an operation's progress in a sector of `agents` agents. */
export function progressWords(agents: number): number {
  return HEADER_WORDS + 2 * MAPS * mapWords(agents);
}

/**
 * A sector's progress in an operation: which agents are done, and with what outcome. It is stored as bitmaps after the
 * operation's frame in custody, instead of one message slot per agent. It outlives the thread, so a successor asks only
 * the unfinished agents again.
 *
 *   words of progress 0          2                        + 5 maps
 *        ├ cycle f64 (working) ──┼─ committed: done … acted ─┼─ working: done … acted ─┤
 *
 * The working bitmaps belong to the cycle stored with them and count only if that cycle was committed. A later cycle
 * copies them to the committed bitmaps before its first write (see `custody.ts` on cycles). During that copy the stored
 * cycle is negative, so that readers use the working bitmaps, which are committed and do not change.
 */
export class SectorProgress {
  readonly #words: Int32Array;
  readonly #doubles: Float64Array;
  readonly #at: number;
  readonly #map: number;
  readonly #agents: number;
  /** Word offsets of the two sets of bitmaps. */
  readonly #committed: number;
  readonly #working: number;

  /** Views the progress words that begin at the even word offset `at` in custody. */
  constructor(words: Int32Array, doubles: Float64Array, at: number, agents: number) {
    this.#words = words;
    this.#doubles = doubles;
    this.#at = at;
    this.#map = mapWords(agents);
    this.#agents = agents;
    this.#committed = at + HEADER_WORDS;
    this.#working = this.#committed + MAPS * this.#map;
  }

  /** Resets the progress for a new operation. */
  clear(): void {
    this.#words.fill(0, this.#at, this.#at + progressWords(this.#agents));
  }

  /** Loads the bitmaps at offset `from` of `words` as the committed starting point. */
  adopt(words: Int32Array, from: number): void {
    const maps = words.subarray(from, from + MAPS * this.#map);
    this.#words.set(maps, this.#committed);
    this.#words.set(maps, this.#working);
  }

  /** Rolls back the changes of an uncommitted cycle. Called by a successor. */
  recover(committedCycle: number): void {
    if (this.#doubles[this.#at >>> 1] > committedCycle) {
      const committed = this.#committed;
      this.#words.copyWithin(this.#working, committed, committed + MAPS * this.#map);
      this.#doubles[this.#at >>> 1] = 0;
    }
  }

  /** Marks agent `bit` of the sector as done in `cycle`, with +1, −1 or 0 (the handler threw). */
  note(bit: number, trinary: number, cycle: number): void {
    this.#open(cycle);
    const words = this.#words;
    const word = this.#working + (bit >>> 5);
    const mask = 1 << (bit & 31);
    words[word + DONE * this.#map] |= mask;
    if (trinary === -1) words[word + CONFLICT * this.#map] |= mask;
    else if (trinary === 0) words[word + FAILED * this.#map] |= mask;
  }

  /** Marks agent `bit` as skipped. */
  noteSkipped(bit: number, cycle: number): void {
    this.#set(SKIPPED, bit, cycle);
  }

  /** Marks agent `bit`, which was READY, as having acted. */
  noteActed(bit: number, cycle: number): void {
    this.#set(ACTED, bit, cycle);
  }

  #set(map: number, bit: number, cycle: number): void {
    this.#open(cycle);
    this.#words[this.#working + map * this.#map + (bit >>> 5)] |= 1 << (bit & 31);
  }

  /** Saves the committed bitmaps before a cycle's first write. */
  #open(cycle: number): void {
    if (this.#doubles[this.#at >>> 1] !== cycle) this.#save(cycle);
  }

  #save(cycle: number): void {
    const words = this.#words;
    const committed = this.#committed;
    const working = this.#working;
    this.#publishCycle(-cycle);
    for (let i = 0; i < MAPS * this.#map; i++) words[committed + i] = words[working + i];
    this.#publishCycle(cycle);
  }

  /** The cycle is the version of a seqlock, so no write to a bitmap may cross it in either direction. */
  #publishCycle(cycle: number): void {
    fence();
    this.#doubles[this.#at >>> 1] = cycle;
    fence();
  }

  /**
   * Returns a private copy of the progress as of `committedCycle`. Used to report for a thread that is dead or hung,
   * and safe if that thread keeps writing.
   */
  asOf(committedCycle: number): SectorProgress {
    const words = new Int32Array(progressWords(this.#agents));
    const copy = new SectorProgress(words, new Float64Array(words.buffer), 0, this.#agents);
    for (let attempt = 0; attempt < 4; attempt++) {
      const cycle = this.#doubles[this.#at >>> 1];
      const from = cycle > committedCycle ? this.#committed : this.#working;
      fence();
      words.set(this.#words.subarray(from, from + MAPS * this.#map), copy.#working);
      fence();
      // Retry if the writer opened another cycle meanwhile. It saves the previous bitmaps before doing so.
      if (this.#doubles[this.#at >>> 1] === cycle) break;
    }
    return copy;
  }

  /** True when no agent is done or skipped. */
  get isEmpty(): boolean {
    return this.#count(DONE) + this.#count(SKIPPED) === 0;
  }

  /** True when the agent is done, in a committed cycle or the open one. */
  isDone(bit: number): boolean {
    return this.#has(DONE, bit);
  }

  /** True when the agent is READY and has not acted. */
  isHolding(bit: number): boolean {
    return (this.holdingWord(bit >>> 5) & (1 << (bit & 31))) !== 0;
  }

  /** {@link isHolding} for the 32 agents of word `index`, as a mask. */
  holdingWord(index: number): number {
    const ended = this.word(CONFLICT, index) | this.word(FAILED, index) | this.word(ACTED, index);
    return this.word(DONE, index) & ~ended;
  }

  /** +1 when the agent is READY, −1 when it is in CONFLICT; 0 when it has failed, or is not done. */
  trinary(bit: number): -1 | 0 | 1 {
    if (!this.#has(DONE, bit) || this.#has(FAILED, bit)) return 0;
    return this.#has(CONFLICT, bit) ? -1 : 1;
  }

  isSkipped(bit: number): boolean {
    return this.#has(SKIPPED, bit);
  }

  #has(map: number, bit: number): boolean {
    const word = this.#words[this.#working + map * this.#map + (bit >>> 5)];
    return (word & (1 << (bit & 31))) !== 0;
  }

  /** Word `index` of a working bitmap. */
  word(map: number, index: number): number {
    return this.#words[this.#working + map * this.#map + index];
  }

  #count(map: number): number {
    let bits = 0;
    const from = this.#working + map * this.#map;
    for (let i = from; i < from + this.#map; i++) bits += popCount(this.#words[i]);
    return bits;
  }
}
