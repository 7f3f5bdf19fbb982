/** The file that holds a thread's overflow beyond its memory. Positions are bytes; every method may throw. */
export interface OverflowFile {
  write(bytes: Uint8Array, length: number, position: number): void;
  read(bytes: Uint8Array, length: number, position: number): void;
  truncate(bytes: number): void;
}

/** A chunk holds places of one size. */
export const OVERFLOW_CHUNK_BYTES: number = 1024 * 1024;
/** Positions and sizes are multiples of this, bytes. */
export const OVERFLOW_UNIT_BYTES = 32;
/** Chunks that one step cuts from the file: freeing a gigabyte of page cache at once would pause the thread. */
const TRIM_CHUNKS = 32;

interface Chunk {
  readonly start: number;
  readonly size: number;
  used: number;
  /** Places from this position on have never been used. */
  fresh: number;
  /** Positions of the other free places. */
  readonly freed: number[];
}

/**
 * The bytes of a thread's overflow, and their allocator. Low positions are shared memory, so a brief burst costs no
 * system call, and the rest is a file if there is one. Both outlive the thread. The allocator does not: a successor
 * rebuilds it with {@link adopt}.
 */
export class OverflowSpace {
  readonly #memory: SharedArrayBuffer;
  readonly #memoryBytes: number;
  readonly #file: OverflowFile | undefined;
  readonly #maxChunks: number;
  #view: Uint8Array;
  readonly #chunks: (Chunk | undefined)[] = [];
  /** By size: the chunks that have a free place. */
  readonly #open = new Map<number, Set<Chunk>>();
  /** No chunk below this one is unused. */
  #lowestUnused = 0;
  /** Chunks up to the end of the file. */
  #extent = 0;

  /** `memory` is growable. `capacityBytes` includes it. */
  constructor(memory: SharedArrayBuffer, file: OverflowFile | undefined, capacityBytes: number) {
    this.#memory = memory;
    this.#memoryBytes = memory.maxByteLength;
    this.#file = file;
    this.#maxChunks = Math.floor(capacityBytes / OVERFLOW_CHUNK_BYTES);
    this.#view = new Uint8Array(memory, 0, memory.byteLength);
  }

  /** Whether a chunk is unused, so that a place of any size is free. */
  get hasRoom(): boolean {
    while (this.#chunks[this.#lowestUnused] !== undefined) this.#lowestUnused++;
    return this.#lowestUnused < this.#maxChunks;
  }

  /** Whether the file takes space. */
  get usesFile(): boolean {
    return this.#extent * OVERFLOW_CHUNK_BYTES > this.#memoryBytes;
  }

  /** Stores `length` bytes and returns their position. Throws if the space is full or cannot be written. */
  store(bytes: Uint8Array, length: number): number {
    const position = this.#allocate(sizeFor(length));
    try {
      if (position < this.#memoryBytes)
        this.#memoryUpTo(position + length).set(bytes.subarray(0, length), position);
      else (this.#file as OverflowFile).write(bytes, length, position - this.#memoryBytes);
    } catch (error) {
      this.free(position);
      throw error;
    }
    return position;
  }

  /** Copies stored bytes into `into`. Any thread may call it. Throws if the file cannot be read. */
  read(into: Uint8Array, length: number, position: number): void {
    if (position < this.#memoryBytes)
      into.set(this.#memoryUpTo(position + length).subarray(position, position + length));
    else (this.#file as OverflowFile).read(into, length, position - this.#memoryBytes);
  }

  free(position: number): void {
    const number = Math.floor(position / OVERFLOW_CHUNK_BYTES);
    const chunk = this.#chunks[number] as Chunk;
    if (--chunk.used > 0) {
      if (chunk.freed.push(position) === 1) this.#openOf(chunk.size).add(chunk);
      return;
    }
    this.#openOf(chunk.size).delete(chunk);
    this.#chunks[number] = undefined;
    this.#lowestUnused = Math.min(this.#lowestUnused, number);
  }

  /** Marks a predecessor's place as used. The other places of its chunk are reused once the chunk has emptied. */
  adopt(position: number, length: number): void {
    const number = Math.floor(position / OVERFLOW_CHUNK_BYTES);
    const chunk = this.#chunks[number] ?? this.#addChunk(number, sizeFor(length));
    chunk.fresh = chunk.start + OVERFLOW_CHUNK_BYTES;
    chunk.used++;
  }

  /** Gives unused space at the end of the file back to the disk, a step at a time. Throws the file's errors. */
  trim(): void {
    const memoryChunks = this.#memoryBytes / OVERFLOW_CHUNK_BYTES;
    const least = Math.max(memoryChunks, this.#extent - TRIM_CHUNKS);
    let extent = this.#extent;
    while (extent > least && this.#chunks[extent - 1] === undefined) extent--;
    if (extent === this.#extent) return;
    this.#extent = extent;
    this.#file?.truncate((extent - memoryChunks) * OVERFLOW_CHUNK_BYTES);
  }

  #allocate(size: number): number {
    const open = this.#openOf(size);
    let [chunk] = open;
    if (chunk === undefined) {
      if (!this.hasRoom) throw new RangeError("the overflow has no free chunk");
      chunk = this.#addChunk(this.#lowestUnused, size);
      open.add(chunk);
    }
    let position = chunk.freed.pop();
    if (position === undefined) {
      position = chunk.fresh;
      chunk.fresh += size;
    }
    chunk.used++;
    if (chunk.freed.length === 0 && chunk.fresh + size > chunk.start + OVERFLOW_CHUNK_BYTES)
      open.delete(chunk);
    return position;
  }

  #addChunk(number: number, size: number): Chunk {
    const start = number * OVERFLOW_CHUNK_BYTES;
    const chunk = { start, size, used: 0, fresh: start, freed: [] };
    this.#chunks[number] = chunk;
    this.#extent = Math.max(this.#extent, number + 1);
    return chunk;
  }

  #openOf(size: number): Set<Chunk> {
    let open = this.#open.get(size);
    if (open === undefined) {
      open = new Set();
      this.#open.set(size, open);
    }
    return open;
  }

  #memoryUpTo(end: number): Uint8Array {
    if (end <= this.#view.length) return this.#view;
    const bytes = Math.ceil(end / OVERFLOW_CHUNK_BYTES) * OVERFLOW_CHUNK_BYTES;
    if (this.#memory.byteLength < bytes) this.#memory.grow(bytes);
    this.#view = new Uint8Array(this.#memory, 0, bytes);
    return this.#view;
  }
}

/** Four sizes for each power of two, so that at most a fifth of a place is wasted. */
function sizeFor(length: number): number {
  const step = Math.max(OVERFLOW_UNIT_BYTES, 1 << (29 - Math.clz32(length - 1)));
  return Math.ceil(length / step) * step;
}
