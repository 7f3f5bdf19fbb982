import {
  createPackr,
  forgetKeys,
  type Options,
  type Packr,
  RESERVE_START_SPACE,
} from "./msgpack.ts";
import type { Shape } from "./shapes.ts";

/**
 * A message that brings the keys of its shapes with it, ahead of all values: anyone can read it, and whoever has read
 * one like it before does so as fast as with a table of shapes that both ends share.
 *
 *   byte 0      1       2       3                               4 · words
 *        ├ 0xc1 ┼ words ┼ bytes ┼ shapes, as lists of keys ┼ zeros ┼ message, each shape by its number ┤
 *
 * No other payload begins with 0xc1, which msgpack never uses. `bytes` are those of the shapes.
 */
const DESCRIBED = 0xc1;
const HEAD_BYTES = 3;
/** The most that msgpackr leaves free before what it packs, in whole words. */
const MOST_BYTES = 252;

/** Kinds of messages that a thread writes in this way; further ones go with each key at its value. */
const MOST_WRITTEN = 16;
/** And that it remembers to have read. */
const MOST_READ = 1_024;

let shapesPackr: Packr | undefined;

/** The packer of the lists of keys. */
function plain(): Packr {
  shapesPackr ??= createPackr({ useRecords: false });
  return shapesPackr;
}

/** Words that the shapes take of a payload that begins with this word; 0 of one that brings none. */
export function wordsOfShapes(first: number): number {
  return (first & 0xff) === DESCRIBED ? (first >>> 8) & 0xff : 0;
}

/** Messages whose own keys are the same; the objects in them may differ. */
export class WrittenKind {
  readonly packr: Packr;
  /** What stands before each of them; another one as soon as a further shape has come up. */
  head: Int32Array;
  readonly #keys: Shape;
  #shapes: readonly Shape[] = [];
  /** With those of a message that is being packed. */
  #promised: Shape[] = [];

  constructor(keys: Shape) {
    this.#keys = keys;
    this.head = headOf([keys]);
    const options = {
      structures: [],
      maxSharedStructures: 32,
      maxOwnStructures: 0,
      shouldShareStructure: (shape: Shape) => this.#promise(shape),
      getStructures: () => this.#shapes,
      saveStructures: (shapes: readonly Shape[]) => {
        this.#shapes = shapes.map((shape) => [...shape]);
        this.#promised = [...this.#shapes];
        this.head = headOf(this.#shapes);
      },
    };
    this.packr = createPackr(options as unknown as Options);
  }

  /** For msgpackr, which begins with this many bytes of room. */
  get mode(): number {
    return RESERVE_START_SPACE | (this.head.length * 4);
  }

  is(message: object): boolean {
    let count = 0;
    for (const key in message) if (key !== this.#keys[count++]) return false;
    return count === this.#keys.length;
  }

  #promise(shape: Shape): boolean {
    if (!fits([...this.#promised, shape])) return false;
    this.#promised.push([...shape]);
    return true;
  }
}

/** The kinds of messages that a thread writes with their shapes. */
export class WrittenKinds {
  readonly #kinds: WrittenKind[] = [];
  #last: WrittenKind | undefined;

  /** Undefined for what is no plain object, for keys that are too long, and for one kind too many. */
  of(message: unknown): WrittenKind | undefined {
    if (typeof message !== "object" || message === null || message.constructor !== Object)
      return undefined;
    if (this.#last?.is(message) !== true) this.#last = this.#kindOf(message);
    return this.#last;
  }

  /** See {@link forgetKeys}. */
  forgetKeys(): void {
    for (const { packr } of this.#kinds) forgetKeys(packr);
  }

  #kindOf(message: object): WrittenKind | undefined {
    const known = this.#kinds.find((kind) => kind.is(message));
    if (known !== undefined || this.#kinds.length === MOST_WRITTEN) return known;
    const keys = Object.keys(message);
    if (!fits([keys])) return undefined;
    const kind = new WrittenKind(keys);
    this.#kinds.push(kind);
    return kind;
  }
}

interface ReadKind {
  readonly head: Int32Array;
  readonly packr: Packr;
}

/** Reads messages that bring their shapes. */
export class DescribedReader {
  readonly #kinds = new Map<string, ReadKind>();
  #last: ReadKind | undefined;
  readonly #range = { start: 0, end: 0 };

  static reads(encoded: Uint8Array): boolean {
    return encoded[0] === DESCRIBED;
  }

  /** The first `length` bytes of `encoded`, of which `words` is another view. Throws for what is none. */
  read(encoded: Buffer, words: Int32Array, length: number): unknown {
    const start = encoded[1] * 4;
    if (start >= length)
      throw new RangeError(`message: expected one behind ${start} bytes of shapes, got none`);
    this.#range.start = start;
    this.#range.end = length;
    return this.#kindOf(encoded, words).packr.unpack(encoded, this.#range);
  }

  #kindOf(encoded: Buffer, words: Int32Array): ReadKind {
    const count = encoded[1];
    const last = this.#last;
    if (last !== undefined && isSame(last.head, words, count)) return last;
    const name = encoded.toString("latin1", 0, count * 4);
    const kind = this.#kinds.get(name) ?? this.#learn(name, encoded, words.slice(0, count));
    this.#last = kind;
    return kind;
  }

  #learn(name: string, encoded: Buffer, head: Int32Array): ReadKind {
    const shapes: unknown = plain().unpack(encoded.subarray(HEAD_BYTES, HEAD_BYTES + encoded[2]));
    if (!areShapes(shapes)) throw new RangeError("message: expected lists of keys, got others");
    const kind = { head, packr: createPackr({ structures: shapes }) };
    const [oldest] = this.#kinds.keys();
    if (this.#kinds.size === MOST_READ) this.#kinds.delete(oldest);
    this.#kinds.set(name, kind);
    return kind;
  }
}

function areShapes(value: unknown): value is string[][] {
  const isShape = (shape: unknown) =>
    Array.isArray(shape) && shape.every((key) => typeof key === "string");
  return Array.isArray(value) && value.every(isShape);
}

function isSame(head: Int32Array, words: Int32Array, count: number): boolean {
  if (head.length !== count) return false;
  for (let i = 0; i < count; i++) if (head[i] !== words[i]) return false;
  return true;
}

function fits(shapes: readonly Shape[]): boolean {
  return HEAD_BYTES + plain().pack(shapes).length <= MOST_BYTES;
}

function headOf(shapes: readonly Shape[]): Int32Array {
  const packed = plain().pack(shapes);
  const head = new Int32Array(Math.ceil((HEAD_BYTES + packed.length) / 4));
  const bytes = new Uint8Array(head.buffer);
  bytes.set([DESCRIBED, head.length, packed.length]);
  bytes.set(packed, HEAD_BYTES);
  return head;
}
