import { copyBytes, copyWords, type WordMemory } from "./copy.ts";
import { DescribedReader, WrittenKinds } from "./described.ts";
import {
  createPackr,
  forgetKeys,
  NO_SHAPES,
  type Options,
  type Packr,
  RESET_BUFFER_MODE,
  REUSE_BUFFER_MODE,
} from "./msgpack.ts";
import { PlainCheck } from "./plain-values.ts";
import { fitsTable, MAX_SHAPES, type Shape, type ShapeTable } from "./shapes.ts";
import { forgetShared } from "./tagged-values.ts";
import { type ValuePolicy, ValueRewriter } from "./value-rewriter.ts";

/** How msgpack writes bytes: none of them, and the first of up to 2^32 - 1. */
const EMPTY_BINARY = [0xc4, 0];
const BINARY_32 = 0xc6;

const MODE = REUSE_BUFFER_MODE | RESET_BUFFER_MODE;

/** Keys that got no shape are forgotten whenever so many bytes were encoded: ids as keys take some MiB until then. */
const FORGET_AFTER_BYTES = 256 * 1024;

/**
 * What `pack` gives in REUSE_BUFFER_MODE: the whole target with the place of the result; or, when a new
 * shape was stored meanwhile, just the result.
 */
interface PackedTarget extends Buffer {
  readonly start?: number;
  readonly end?: number;
}

/**
 * Values to bytes and back by msgpack, with the shapes of messages kept in a table that all threads of the
 * mesh share. Encodes into a private scratch, because msgpackr leaves a given buffer whenever less than
 * 2 KiB is free and its position is global to the thread; decodes out of another, because its native string
 * reader scans a large source to its end (8 µs a message in place, 0.3 µs here).
 *
 * Whatever a codec encodes, every codec can decode, in any mode and on any thread. A value for which that would not
 * hold is refused when it is encoded, with its path.
 */
export class PayloadCodec {
  readonly #packr: Packr;
  /** Writes every message with its keys. */
  readonly #keyed: Packr;
  readonly #plain: PlainCheck;
  readonly #rewriter: ValueRewriter;
  readonly #forwarder = new ValueRewriter({ mode: "forward" });
  readonly #written = new WrittenKinds();
  readonly #described = new DescribedReader();
  #viewing: Packr | undefined;
  /** What {@link bytes} is a view of, and from where; undefined after {@link adopt}. */
  #target: PackedTarget | undefined;
  #targetStart = 0;
  /** Since keys were forgotten last. */
  #encodedBytes = 0;
  /** The scratch of the last {@link encode}: its bytes, and as words for copying. */
  bytes: Uint8Array = new Uint8Array(0);
  words: Int32Array = new Int32Array(0);
  #incoming: Buffer = Buffer.alloc(4096);
  #incomingWords: Int32Array = new Int32Array(
    this.#incoming.buffer,
    this.#incoming.byteOffset,
    1024,
  );
  /** Scratch of {@link adopt}, which no packer gives away. */
  #adopted: Uint8Array<ArrayBuffer> = new Uint8Array(0);

  /** Without a table every message carries its keys, and anyone can read it, also a codec with a table. */
  constructor(
    shapes?: Pick<ShapeTable, "read" | "replace">,
    values: ValuePolicy = { mode: "convert" },
  ) {
    this.#plain = new PlainCheck(values.mode !== "convert");
    this.#rewriter = new ValueRewriter(values);
    this.#keyed = createPackr(NO_SHAPES);
    this.#packr = shapes === undefined ? this.#keyed : createPackr(sharedShapes(shapes));
  }

  /** A codec without shapes that encodes decoded values again and changes nothing in them: for other nodes and files. */
  static forwarding(): PayloadCodec {
    return new PayloadCodec(undefined, { mode: "forward" });
  }

  /**
   * Encodes `value`; returns its length. The bytes stand at 0 of {@link bytes} until the next call. Throws for a value
   * that cannot be carried; its path in the error begins with `root`.
   */
  encode(value: unknown, root: string = "value"): number {
    return this.#encode(this.#packr, this.#packable(value, root));
  }

  /** The same for the runtime's own records and the decoded values in them, which no mode may change. */
  encodeForwarded(value: unknown): number {
    const isPlain = this.#plain.accepts(value);
    return this.#encode(this.#packr, isPlain ? value : this.#forwarder.rewrite(value, "value"));
  }

  /** Throws and warns as {@link encode} would: for a value that is about to be encoded inside another. */
  check(value: unknown, root: string): void {
    this.#packable(value, root);
  }

  #packable(value: unknown, root: string): unknown {
    return this.#plain.accepts(value) ? value : this.#rewriter.rewrite(value, root);
  }

  /** The same with its keys, whatever shapes there are: anyone can read it, and equal values give equal bytes. */
  encodeKeyed(value: unknown, root: string = "value"): number {
    return this.#encode(this.#keyed, this.#packable(value, root));
  }

  /** The same with its shapes ahead, where it has any: anyone can read it, and faster. */
  encodeDescribed(given: unknown, root: string = "value"): number {
    const value = this.#packable(given, root);
    const kind = this.#written.of(value);
    if (kind === undefined) return this.#encode(this.#keyed, value);
    for (;;) {
      const { head } = kind;
      const length = this.#encode(kind.packr, value, MODE | kind.mode);
      // Unless a shape has come up that it does not name yet.
      if (head !== kind.head) continue;
      copyWords(head, 0, this.words, 0, head.length);
      return length;
    }
  }

  /**
   * Encodes a value whose last part is no bytes at all as if it were `length` of them. They are to follow what this
   * returns, a view of the scratch: so that nobody copies them twice.
   */
  encodeAhead(value: unknown, length: number): Uint8Array {
    const end = this.encode(value) - EMPTY_BINARY.length;
    const head = new DataView(new ArrayBuffer(5));
    head.setUint8(0, BINARY_32);
    head.setUint32(1, length);
    return this.bytes.subarray(0, this.append(end, new Uint8Array(head.buffer)));
  }

  #encode(packr: Packr, value: unknown, mode = MODE): number {
    const packed = packr.pack(value, mode) as PackedTarget;
    const start = packed.start ?? 0;
    // Reading `buffer` and `byteOffset` takes a quarter of the time of a small message.
    if (packed !== this.#target || start !== this.#targetStart) {
      this.#view(packed.buffer, packed.byteOffset + start);
      this.#target = packed;
      this.#targetStart = start;
    }
    const length = (packed.end ?? packed.length) - start;
    this.#encodedBytes += length;
    if (this.#encodedBytes > FORGET_AFTER_BYTES) this.#forgetKeys();
    return length;
  }

  #forgetKeys(): void {
    this.#encodedBytes = 0;
    forgetKeys(this.#packr);
    this.#written.forgetKeys();
  }

  /** Decodes `length` bytes that begin at `word` of `words`; `bytes` is a view of the same memory. */
  decode(words: Int32Array, bytes: Uint8Array, word: number, length: number): unknown {
    if (length > this.#incoming.length) this.#growIncoming(length);
    if (length <= 1024) copyWords(words, word, this.#incomingWords, 0, (length + 3) >>> 2);
    else this.#incoming.set(bytes.subarray(word * 4, word * 4 + length));
    return this.#read(length);
  }

  /** Decodes bytes of any memory. */
  decodeBytes(encoded: Uint8Array): unknown {
    if (encoded.length > this.#incoming.length) this.#growIncoming(encoded.length);
    this.#incoming.set(encoded);
    return this.#read(encoded.length);
  }

  #read(length: number): unknown {
    const incoming = this.#incoming;
    try {
      return DescribedReader.reads(incoming)
        ? this.#described.read(incoming, this.#incomingWords, length)
        : this.#packr.unpack(incoming, length);
    } finally {
      forgetShared();
    }
  }

  /**
   * The same where they lie: binary values are views of them. For what is written on at once, and for bytes that nobody
   * alters; a copy of each value would cost three times as much as all else.
   */
  decodeInPlace(encoded: Uint8Array): unknown {
    this.#viewing ??= createPackr({ ...NO_SHAPES, copyBuffers: false });
    try {
      return this.#viewing.unpack(encoded);
    } finally {
      forgetShared();
    }
  }

  /** Decodes what was encoded last: a copy of the value. */
  decodeOwn(length: number): unknown {
    return this.decode(this.words, this.bytes, 0, length);
  }

  /** Puts bytes that were encoded before back into the scratch. */
  adopt(encoded: Uint8Array, length: number): void {
    if (length === 0) return;
    // Not where the last one stood: another packer of this thread may have given that place away.
    if (length > this.#adopted.length) this.#adopted = new Uint8Array(roomFor(length));
    if (this.bytes !== this.#adopted) {
      this.#target = undefined;
      this.bytes = this.#adopted;
      this.words = new Int32Array(this.#adopted.buffer);
    }
    this.bytes.set(length === encoded.length ? encoded : encoded.subarray(0, length));
  }

  /** Puts `more` behind the `length` bytes of the last {@link encode}; returns the length of both. */
  append(length: number, more: Uint8Array): number {
    const whole = length + more.length;
    // Of nothing the scratch may be somebody else's by now; and msgpackr leaves no room that it need not leave.
    if (length === 0 || this.bytes.length < whole) {
      const kept = this.bytes.slice(0, length);
      this.#encode(this.#packr, new Uint8Array(whole));
      this.bytes.set(kept);
    }
    this.bytes.set(more, length);
    return whole;
  }

  /** Copies the scratch of the last {@link encode} to `word`. */
  copyTo(to: WordMemory, word: number, length: number): void {
    copyBytes(this, 0, to, word, length);
  }

  /** msgpackr has a new target: look at it from where it encodes to its end. */
  #view(buffer: ArrayBufferLike, offset: number): void {
    // Cannot be while msgpackr aligns what it packs to 8 bytes.
    if (offset % 4 !== 0)
      throw new Error(`msgpackr encoded at byte ${offset}, which is not on a word`);
    this.bytes = new Uint8Array(buffer, offset);
    this.words = new Int32Array(buffer, offset, (buffer.byteLength - offset) >>> 2);
  }

  #growIncoming(length: number): void {
    this.#incoming = Buffer.alloc(roomFor(length));
    this.#incomingWords = new Int32Array(
      this.#incoming.buffer,
      this.#incoming.byteOffset,
      this.#incoming.length >>> 2,
    );
  }
}

/** The power of two that holds so many bytes, and whole words. */
function roomFor(length: number): number {
  return Math.max(4096, 1 << (32 - Math.clz32(length - 1)));
}

/** msgpackr's shared structures, kept in the table. */
function sharedShapes(table: Pick<ShapeTable, "read" | "replace">): Options {
  return {
    structures: [],
    maxSharedStructures: MAX_SHAPES,
    // A message must be readable by the successor of the thread that encoded it: no shapes of one's own.
    maxOwnStructures: 0,
    shouldShareStructure: (keys: string[]) => fitsTable(keys),
    getStructures: () => table.read() as string[][],
    saveStructures: (shapes: readonly Shape[], extendsTable: (standing: Shape[]) => boolean) =>
      table.replace(shapes, extendsTable),
  } as unknown as Options;
}
