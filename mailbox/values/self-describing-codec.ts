import {
  createPackr,
  forgetKeys,
  type Options,
  type Packr,
  RESERVE_START_SPACE,
} from "./msgpack.ts";
import type { Shape } from "./shapes.ts";

/**
 * Marker byte of a self-describing message, which lists the keys of its shapes before its values. Any codec can decode
 * it. After the first message of a kind, decoding is as fast as with a shared shape table.
 *
 *   byte 0      1       2       3                               4 · words
 *        ├ 0xc1 ┼ words ┼ bytes ┼ shapes, as lists of keys ┼ zeros ┼ message, each shape by its number ┤
 *
 * No other payload begins with 0xc1, which msgpack never uses. `bytes` is the length of the encoded shapes.
 */
const DESCRIBED = 0xc1;
const HEAD_BYTES = 3;
/** The most bytes that msgpackr can reserve before its output, rounded down to whole words. */
const MAX_BYTES = 252;

/** Most message kinds that a thread writes as self-describing. Further kinds are written with inline keys. */
const MAX_WRITTEN = 16;
/** Most message kinds that a reader caches. */
const MAX_READ = 1_024;

let shapesPackr: Packr | undefined;

/** The packer for the key lists. */
function plain(): Packr {
  shapesPackr ??= createPackr({ useRecords: false });
  return shapesPackr;
}

/** Header length in words of a payload whose first word is `first`; 0 if it is not self-describing. */
export function wordsOfShapes(first: number): number {
  return (first & 0xff) === DESCRIBED ? (first >>> 8) & 0xff : 0;
}

/** Encoder state for messages with the same top-level keys. Their nested objects may differ. */
export class WrittenKind {
  readonly packr: Packr;
  /** The header that precedes each message. Replaced whenever a new shape appears. */
  head: Int32Array;
  readonly #keys: Shape;
  #shapes: readonly Shape[] = [];
  /** The saved shapes plus those of the message being packed. */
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

  /** The msgpackr mode that reserves space for the header. */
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

/** The message kinds that a thread writes as self-describing. */
export class WrittenKinds {
  readonly #kinds: WrittenKind[] = [];
  #last: WrittenKind | undefined;

  /** A message's kind; undefined if it is not a plain object, its keys are too long, or no kind can be added. */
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
    if (known !== undefined || this.#kinds.length === MAX_WRITTEN) return known;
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

/** Decodes self-describing messages. */
export class DescribedReader {
  readonly #kinds = new Map<string, ReadKind>();
  #last: ReadKind | undefined;
  readonly #range = { start: 0, end: 0 };

  static reads(encoded: Uint8Array): boolean {
    return encoded[0] === DESCRIBED;
  }

  /** Decodes the first `length` bytes of `encoded`; `words` views the same memory. Throws on malformed input. */
  read(encoded: Buffer, words: Int32Array, length: number): unknown {
    const start = encoded[1] * 4;
    if (start >= length)
      throw new RangeError(`message: expected a body after ${start} bytes of shapes, got none`);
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
    if (!areShapes(shapes))
      throw new RangeError("message: expected lists of keys, got something else");
    const kind = { head, packr: createPackr({ structures: shapes }) };
    const [oldest] = this.#kinds.keys();
    if (this.#kinds.size === MAX_READ) this.#kinds.delete(oldest);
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
  return HEAD_BYTES + plain().pack(shapes).length <= MAX_BYTES;
}

function headOf(shapes: readonly Shape[]): Int32Array {
  const packed = plain().pack(shapes);
  const head = new Int32Array(Math.ceil((HEAD_BYTES + packed.length) / 4));
  const bytes = new Uint8Array(head.buffer);
  bytes.set([DESCRIBED, head.length, packed.length]);
  bytes.set(packed, HEAD_BYTES);
  return head;
}
