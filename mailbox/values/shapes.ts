/*
 * A mesh's table of message shapes
 *
 *   word 0          32                                    each thread has two sides, used in turn
 *        ├─ CURRENT ┼─ thread 0: side 0, side 1 ─┼─ thread 1: … ─┤
 *                     a side: bytes (1 word), then the table as JSON
 *
 * CURRENT names the side that holds the table: version · 512 + thread · 2 + side; 0 while there is none.
 */
import { fence } from "../fence.ts";

const CURRENT = 0;
const SIDES = 32;
const SIDE_BYTES = 40 * 1024;
const SIDE_WORDS = SIDE_BYTES >>> 2;
const VERSION = 512;

/** Most shapes in the table. Messages with further shapes are encoded with inline keys. */
export const MAX_SHAPES = 32;
/** Most bytes of keys (each with its quotes and comma) in a shape that the table accepts. */
const MAX_SHAPE_BYTES = 1024;

/** The keys of one shape, in order. */
export type Shape = readonly string[];

/** Bytes of shared memory for the table of a mesh of `threads` threads. */
export function shapesBytes(threads: number): number {
  return SIDES * 4 + threads * 2 * SIDE_BYTES;
}

/** True when a shape is small enough for the table; dictionaries with long keys are not shapes. */
export function fitsTable(keys: Shape): boolean {
  let bytes = 2;
  for (const key of keys) bytes += key.length * 3 + 3;
  return bytes <= MAX_SHAPE_BYTES;
}

/**
 * The shapes (key lists) of a mesh's messages, shared by all threads. A message carries its shape's number instead of
 * its keys, which halves encoding and decoding time. The table only grows. It outlives every thread, because custody
 * holds messages that were encoded with it.
 *
 * The table is lock-free, so a dying thread cannot block it. A writer prepares a complete new table in one of its own
 * two buffers ("sides"), then installs it with a compare-and-exchange, which fails if another writer was first.
 */
export class ShapeTable {
  readonly #words: Int32Array;
  readonly #bytes: Uint8Array;
  readonly #thread: number;
  #side = 0;

  constructor(memory: SharedArrayBuffer, thread: number) {
    this.#words = new Int32Array(memory);
    this.#bytes = new Uint8Array(memory);
    this.#thread = thread;
    const current = Atomics.load(this.#words, CURRENT);
    // The current table may be a predecessor's, in one of this thread's sides. Start with the other side.
    if ((current % VERSION) >>> 1 === thread) this.#side = 1 - (current & 1);
  }

  /** The current shapes, by number. */
  read(): Shape[] {
    return JSON.parse(this.text()) as Shape[];
  }

  /** The current table as stored: JSON. */
  text(): string {
    for (;;) {
      const current = Atomics.load(this.#words, CURRENT);
      if (current === 0) return "[]";
      const at = sideWord(current % VERSION);
      const length = this.#words[at];
      const text = Buffer.from(this.#bytes.slice((at + 1) * 4, (at + 1) * 4 + length)).toString();
      // The order is CURRENT, the side, and CURRENT again. A side is rewritten only after another has become current, and
      // after its writer's atomic load has seen that.
      fence();
      if (Atomics.load(this.#words, CURRENT) === current) return text;
    }
  }

  /** Changes whenever the table changes. */
  get version(): number {
    return Atomics.load(this.#words, CURRENT);
  }

  /**
   * Installs `shapes` as the table if `extendsTable` confirms that they extend the current one. Returns false if they
   * do not, if they do not fit, or if another thread changed the table meanwhile. The caller then rereads and retries.
   */
  replace(shapes: readonly Shape[], extendsTable: (standing: Shape[]) => boolean): boolean {
    const current = Atomics.load(this.#words, CURRENT);
    if (!extendsTable(this.read())) return false;
    const text = Buffer.from(JSON.stringify(shapes));
    if (text.length > SIDE_BYTES - 4) return false;
    const side = this.#thread * 2 + this.#side;
    const at = sideWord(side);
    this.#words[at] = text.length;
    this.#bytes.set(text, (at + 1) * 4);
    const next = (Math.floor(current / VERSION) + 1) * VERSION + side;
    if (Atomics.compareExchange(this.#words, CURRENT, current, next) !== current) return false;
    this.#side = 1 - this.#side;
    return true;
  }
}

function sideWord(side: number): number {
  return SIDES + side * SIDE_WORDS;
}
