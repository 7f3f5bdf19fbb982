import {
  CUSTODY_CHUNK_BYTES,
  CUSTODY_CHUNKS_AT,
  CUSTODY_MIN_SLOT_BYTES,
  SLOT_STAMP_F64,
  SlotState,
} from "./layout.ts";
import { type FrameMemory, FULL } from "./ring.ts";

/** Words in a chunk. */
export const CHUNK_WORDS: number = CUSTODY_CHUNK_BYTES >>> 2;
const CHUNK_SHIFT = 31 - Math.clz32(CHUNK_WORDS);
const MIN_SLOT_SHIFT = 31 - Math.clz32(CUSTODY_MIN_SLOT_BYTES >>> 2);
const CLASSES = 1 + CHUNK_SHIFT - MIN_SLOT_SHIFT;
/** Two lists per size class: the urgent reserve has separate chunks, in the list `CLASSES` further on. */
const LISTS = 2 * CLASSES;
/** Log2 of the most groups of 32 slots in a chunk. */
const GROUPS_SHIFT = Math.max(0, CHUNK_SHIFT - MIN_SLOT_SHIFT - 5);

/** Bytes of the table that precedes `chunks` chunks and records each chunk's list. */
export function tableBytes(chunks: number): number {
  return Math.ceil((CUSTODY_CHUNKS_AT + chunks) / CHUNK_WORDS) * CUSTODY_CHUNK_BYTES;
}

/**
 * Custody's slab allocator (Bonwick 1994). Each chunk holds slots of one size.
 *
 * The free slot with the lowest address is allocated first. Messages that arrive together are therefore adjacent,
 * whatever order earlier ones finished in, and the CPU can prefetch them. A free list would scatter them and cause a
 * cache miss for each. Only the chunk table is in shared memory; a successor rebuilds the rest.
 */
export class Slabs {
  readonly chunks: number;
  /** Total size of the slots in use. */
  usedWords = 0;
  readonly #memory: FrameMemory;
  readonly #firstWord: number;
  readonly #reserveChunks: number;
  /** Per group, a bit for each free slot. An extra group at the end, {@link #noGroup}, is always 0. */
  readonly #vacant: Int32Array;
  readonly #noGroup: number;
  /** Per list, the group to search first for a free slot. */
  readonly #lowest = new Int32Array(LISTS);
  /** Per list, a bit for each of its chunks that has a free slot. */
  readonly #roomy: readonly Int32Array[];
  /** Slots in use, by chunk. */
  readonly #used: Int32Array;
  /** Number of empty chunks that still belong to a list, which {@link #reclaim} can recover. */
  #idleChunks = 0;
  /** Stack of chunks that belong to no list. */
  readonly #unopened: number[];

  constructor(memory: FrameMemory) {
    this.#memory = memory;
    const { byteLength } = memory.bytes;
    let chunks = Math.floor(byteLength / CUSTODY_CHUNK_BYTES);
    while (tableBytes(chunks) + chunks * CUSTODY_CHUNK_BYTES > byteLength) chunks--;
    this.chunks = chunks;
    this.#firstWord = tableBytes(chunks) >>> 2;
    // The last eighth is reserved for what must not wait behind a flood: the urgent lane and checkpoints.
    this.#reserveChunks = Math.max(1, chunks >>> 3);
    this.#noGroup = chunks << GROUPS_SHIFT;
    this.#vacant = new Int32Array(this.#noGroup + 1);
    this.#lowest.fill(this.#noGroup);
    this.#roomy = Array.from({ length: LISTS }, () => new Int32Array(Math.ceil(chunks / 32)));
    this.#used = new Int32Array(chunks);
    this.#unopened = Array.from({ length: chunks }, (_, i) => chunks - 1 - i);
  }

  /** Chunks in which a slot is in use. */
  get usedChunks(): number {
    return this.chunks - this.#unopened.length - this.#idleChunks;
  }

  /** Allocates at least `bytes` (at most a chunk). Returns the word offset, or FULL. `urgent` may use the reserve. */
  take(bytes: number, urgent: boolean): number {
    const sizeClass = bytes <= CUSTODY_MIN_SLOT_BYTES ? 0 : 25 - Math.clz32(bytes - 1);
    const slot = this.#take(sizeClass, this.#reserveChunks);
    return slot === FULL && urgent ? this.#take(sizeClass + CLASSES, 0) : slot;
  }

  /** Allocates from a list, opening a new chunk only if more than `spared` are unopened. */
  #take(list: number, spared: number): number {
    const vacant = this.#vacant;
    if (vacant[this.#lowest[list]] === 0 && !this.#seek(list, spared)) return FULL;
    const group = this.#lowest[list];
    const bits = vacant[group];
    vacant[group] = bits & (bits - 1);
    const chunk = group >>> GROUPS_SHIFT;
    const shift = slotShift(list);
    const used = ++this.#used[chunk];
    if (used === 1) this.#idleChunks--;
    if (used === CHUNK_WORDS >>> shift) this.#roomy[list][chunk >>> 5] &= ~(1 << chunk);
    this.usedWords += 1 << shift;
    const place = ((group - (chunk << GROUPS_SHIFT)) << 5) + lowestBit(bits);
    return this.#firstWord + chunk * CHUNK_WORDS + (place << shift);
  }

  /** Finds the lowest group of a list that has a free slot; false when there is none, and no chunk to open. */
  #seek(list: number, spared: number): boolean {
    const roomy = this.#roomy[list];
    let at = 0;
    while (at < roomy.length && roomy[at] === 0) at++;
    const chunk = at < roomy.length ? (at << 5) + lowestBit(roomy[at]) : this.#open(list, spared);
    if (chunk < 0) return false;
    let group = chunk << GROUPS_SHIFT;
    while (this.#vacant[group] === 0) group++;
    this.#lowest[list] = group;
    return true;
  }

  /** Frees a slot. */
  free(slot: number): void {
    const chunk = this.#chunkOf(slot);
    const list = this.#listOf(chunk);
    const shift = slotShift(list);
    const place = (slot & (CHUNK_WORDS - 1)) >>> shift;
    const group = (chunk << GROUPS_SHIFT) + (place >>> 5);
    this.#vacant[group] |= 1 << place;
    this.#roomy[list][chunk >>> 5] |= 1 << chunk;
    if (group < this.#lowest[list]) this.#lowest[list] = group;
    if (--this.#used[chunk] === 0) this.#idleChunks++;
    this.usedWords -= 1 << shift;
  }

  /** Whether a slot is of the smallest size, and not of the reserve. */
  isSmallest(slot: number): boolean {
    return this.#listOf(this.#chunkOf(slot)) === 0;
  }

  /** Whether a slot begins at this word. Its chunk may since have been divided into slots of another size. */
  isSlot(word: number): boolean {
    return this.#listOf(this.#chunkOf(word)) >= 0 && (word & (this.wordsOf(word) - 1)) === 0;
  }

  isInReserve(slot: number): boolean {
    return this.#listOf(this.#chunkOf(slot)) >= CLASSES;
  }

  /** Size of a slot in words. */
  wordsOf(slot: number): number {
    return 1 << slotShift(this.#listOf(this.#chunkOf(slot)));
  }

  /** Calls `visit` with every slot, free or not, of the chunks that belong to a list, in address order. */
  forEach(visit: (slot: number) => void): void {
    for (let chunk = 0; chunk < this.chunks; chunk++)
      if (this.#listOf(chunk) >= 0) this.#forEachOf(chunk, this.#listOf(chunk), visit);
  }

  /** Adopts a predecessor's chunks. All their slots count as in use until they are freed. */
  inherit(): void {
    this.#unopened.length = 0;
    for (let chunk = this.chunks - 1; chunk >= 0; chunk--) {
      const list = this.#listOf(chunk);
      if (list < 0) this.#unopened.push(chunk);
      else {
        this.#used[chunk] = CHUNK_WORDS >>> slotShift(list);
        this.usedWords += CHUNK_WORDS;
      }
    }
  }

  /** Adds a chunk to a list and returns it; −1 unless more than `spared` are unopened. */
  #open(list: number, spared: number): number {
    if (this.#unopened.length <= spared) this.#reclaim();
    if (this.#unopened.length <= spared) return -1;
    const chunk = this.#unopened.pop() as number;
    // If the chunk held another size class, old payload bytes may be where the stamps now go.
    this.#forEachOf(chunk, list, (slot) => {
      this.#memory.doubles[(slot >>> 1) + SLOT_STAMP_F64] = SlotState.FREE;
    });
    this.#memory.words[CUSTODY_CHUNKS_AT + chunk] = list + 1;
    const slots = CHUNK_WORDS >>> slotShift(list);
    const group = chunk << GROUPS_SHIFT;
    if (slots < 32) this.#vacant[group] = (1 << slots) - 1;
    else this.#vacant.fill(-1, group, group + (slots >>> 5));
    this.#roomy[list][chunk >>> 5] |= 1 << chunk;
    this.#idleChunks++;
    return chunk;
  }

  /** Takes empty chunks back from their lists before reporting FULL, since message sizes change with the load. */
  #reclaim(): void {
    for (let chunk = this.chunks - 1; chunk >= 0 && this.#idleChunks > 0; chunk--) {
      const list = this.#listOf(chunk);
      if (list < 0 || this.#used[chunk] > 0) continue;
      this.#memory.words[CUSTODY_CHUNKS_AT + chunk] = 0;
      this.#vacant.fill(0, chunk << GROUPS_SHIFT, (chunk + 1) << GROUPS_SHIFT);
      this.#roomy[list][chunk >>> 5] &= ~(1 << chunk);
      if (this.#lowest[list] >>> GROUPS_SHIFT === chunk) this.#lowest[list] = this.#noGroup;
      this.#idleChunks--;
      this.#unopened.push(chunk);
    }
  }

  #forEachOf(chunk: number, list: number, visit: (slot: number) => void): void {
    const first = this.#firstWord + chunk * CHUNK_WORDS;
    for (let slot = first; slot < first + CHUNK_WORDS; slot += 1 << slotShift(list)) visit(slot);
  }

  #chunkOf(slot: number): number {
    return (slot - this.#firstWord) >>> CHUNK_SHIFT;
  }

  /** A chunk's list, or −1 if it has none. */
  #listOf(chunk: number): number {
    return this.#memory.words[CUSTODY_CHUNKS_AT + chunk] - 1;
  }
}

/** Log2 of the words in a slot of this list. */
function slotShift(list: number): number {
  return MIN_SLOT_SHIFT + (list < CLASSES ? list : list - CLASSES);
}

function lowestBit(bits: number): number {
  return 31 - Math.clz32(bits & -bits);
}
