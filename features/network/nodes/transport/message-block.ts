import type { FrameBody } from "../../../../actors/sending/frame-router.ts";
import { copyBytes, copyWords, type WordMemory } from "../../../../mailbox/copy.ts";
import {
  FRAME_BYTES,
  FrameFlag,
  frameFault,
  frameFlags,
  frameKind,
  framePriority,
  repeatFlagOf,
} from "../../../../mailbox/frame.ts";
import * as Frame from "../../../../mailbox/frame-fields.ts";
import type { Header } from "../../../../mailbox/header.ts";
import { entryRoom } from "../../../../mailbox/journal-entry.ts";
import { FIRST_NAME_BYTES } from "../../../../mailbox/origin-id.ts";
import type { FrameMemory } from "../../../../mailbox/ring.ts";
import { wordsOfShapes } from "../../../../mailbox/values/self-describing-codec.ts";
import { CARRIED } from "./node-message.ts";

/**
 * Wire format of a block of messages to another node, little-endian. Each message is the frame that its agent's thread
 * will receive, after a prefix. In order:
 *
 * - id (f64): the number under which the sender holds the message
 * - epoch (f64): the lease epoch of the target's sector, or `ANY_EPOCH`
 * - header (64 bytes)
 * - payload
 * - sends (8 bytes each): see `mailbox/sent-digests.ts`
 * - first name (24 bytes): see `mailbox/origin-id.ts`
 * - zero padding to a multiple of 8 bytes
 *
 * Shapes (`mailbox/values/self-describing-codec.ts`) can be a third of a payload, so a block stores them once. A payload that starts with
 * the same shapes as an earlier one omits them, and the hash field of its header holds that payload's word offset. Its
 * length fields still describe the full payload.
 */

/** The epoch of a tell from a node that is about to leave. The receiver takes it, whichever node has its sector. */
export const ANY_EPOCH = -1;

/** Maximum payloads per block whose shapes other payloads can refer to. */
const MAX_SHAPES = 16;
const BEFORE_WORDS = 4;
const BEFORE_BYTES = BEFORE_WORDS * 4;
const FIRST_BYTES = 64 * 1024;

/** A reusable buffer for writing or reading a block of messages. */
export class MessageBlock implements FrameMemory, FrameBody {
  words: Int32Array = new Int32Array(0);
  doubles: Float64Array = new Float64Array(0);
  bytes: Uint8Array = new Uint8Array(0);
  /** Length of the content, bytes. */
  length = 0;
  /** Word offset of the frame whose body {@link copyTo} copies. */
  frame = 0;
  /** Word offsets of the payloads that were written with their shapes. */
  readonly #shapes = new Int32Array(MAX_SHAPES);
  #shapesCount = 0;

  /** The block's content. Valid until the block is reused. */
  get content(): Uint8Array {
    return this.bytes.subarray(0, this.length);
  }

  clear(): void {
    this.length = 0;
    this.#shapesCount = 0;
  }

  /** Starts a message of this type. Returns the word offset of its frame; the body must be added next. */
  add(id: number, epoch: number, type: number): number {
    const from = this.length;
    this.#grow(from + BEFORE_BYTES + FRAME_BYTES);
    this.length = from + BEFORE_BYTES + FRAME_BYTES;
    const word = (from >>> 2) + BEFORE_WORDS;
    this.doubles[from >>> 3] = id;
    this.doubles[(from >>> 3) + 1] = epoch;
    Frame.setType(this.words, word, type);
    return word;
  }

  /** Completes the current message with the `payload` bytes at word `from` of `source`, followed by `trail`. */
  addBody(source: WordMemory, from: number, payload: number, trail: Uint8Array): void {
    const body = this.length >>> 2;
    const word = body - FRAME_BYTES / 4;
    const count = payload === 0 ? 0 : wordsOfShapes(source.words[from]);
    const mayShare = count > 0 && count * 4 <= payload && !isDurableAt(this.words, word);
    const shapes = mayShare ? this.#share(source.words, from, count, body) : 0;
    const leftOut = shapes === 0 ? 0 : count;
    const rest = payload - leftOut * 4;
    const end = this.length + entryRoom(rest + trail.length);
    this.#grow(end);
    this.length = end;
    const { words } = this;
    Frame.setLength(words, word, FRAME_BYTES + payload + trail.length);
    Frame.setPayload(words, word, payload);
    Frame.setHash(words, word, shapes);
    this.doubles[(end >>> 3) - 1] = 0;
    copyBytes(source, from + leftOut, this, body, rest);
    this.bytes.set(trail, body * 4 + rest);
  }

  /** Appends the message at `word` of another block, with its shapes. Returns the word offset of the copy. */
  addCopy(source: MessageBlock, word: number): number {
    const body = source.bodyAt(word);
    const copy = this.add(source.idAt(word), source.epochAt(word), 0);
    this.#grow(this.length + entryRoom(body.length));
    this.words.set(source.words.subarray(word, Frame.data(word)), copy);
    Frame.setHash(this.words, copy, 0);
    this.bytes.set(body, this.length);
    this.length += entryRoom(body.length);
    return copy;
  }

  /** The word offset of an earlier copy of these shapes; 0 if they are new and will be written at `body`. */
  #share(source: Int32Array, from: number, count: number, body: number): number {
    const { words } = this;
    for (let known = 0; known < this.#shapesCount; known++) {
      const at = this.#shapes[known];
      let same = 0;
      while (same < count && words[at + same] === source[from + same]) same++;
      if (same === count) return at;
    }
    if (this.#shapesCount < MAX_SHAPES) this.#shapes[this.#shapesCount++] = body;
    return 0;
  }

  /** Loads a block that another node wrote. */
  read(content: Uint8Array): void {
    this.#grow(content.length);
    this.bytes.set(content);
    this.length = content.length;
  }

  /** Word offset of the first frame; undefined if the block is empty. */
  get first(): number | undefined {
    return this.length === 0 ? undefined : BEFORE_WORDS;
  }

  /** Word offset of the next frame; undefined after the last. */
  next(word: number): number | undefined {
    const behind = word * 4 + entryRoom(this.#lengthAt(word));
    return behind >= this.length ? undefined : behind / 4 + BEFORE_WORDS;
  }

  idAt(word: number): number {
    return this.doubles[word / 2 - 2];
  }

  epochAt(word: number): number {
    return this.doubles[word / 2 - 1];
  }

  /** Why the frame at `word` is not a valid message for one of `rows` actors; undefined if it is valid. */
  faultAt(word: number, rows: number): string | undefined {
    const { words } = this;
    const left = this.length - word * 4;
    if (left < FRAME_BYTES) return `${left} bytes instead of a frame`;
    const length = Frame.length(words, word);
    const behind = length - FRAME_BYTES - Frame.payload(words, word) - FIRST_NAME_BYTES;
    if (!this.#findsShapes(word)) return `shapes at word ${Frame.hash(words, word)}`;
    if (this.#lengthAt(word) > left || behind < 0 || behind % 8 !== 0)
      return `a frame of ${length} bytes, where ${left} are left`;
    return frameFault(words, word, rows);
  }

  /** Whether a frame's omitted shapes lie earlier in the block and fit within its payload length. */
  #findsShapes(word: number): boolean {
    const { words } = this;
    const at = Frame.hash(words, word);
    if (at === 0) return true;
    const count = this.#leftOutAt(word);
    const isBefore = at > 0 && count > 0 && at + count <= word;
    return isBefore && count * 4 <= Frame.payload(words, word) && !isDurableAt(words, word);
  }

  /** Number of words omitted from a frame's payload. */
  #leftOutAt(word: number): number {
    const at = Frame.hash(this.words, word);
    return at === 0 ? 0 : wordsOfShapes(this.words[at]);
  }

  /** Size of a frame as stored in this block, bytes. */
  #lengthAt(word: number): number {
    return Frame.length(this.words, word) - this.#leftOutAt(word) * 4;
  }

  /** Fills `header` from the frame at `word`, converting times from a clock that is `offsetMs` ahead. */
  describe(word: number, offsetMs: number, header: Header): void {
    const { words, doubles } = this;
    const type = Frame.type(words, word);
    const deadlineMs = Frame.deadlineMs(doubles, word);
    header.kind = frameKind(type);
    header.priority = framePriority(type);
    header.flags = (frameFlags(type) & CARRIED) | repeatFlagOf(type) | FrameFlag.NAMED;
    header.target = Frame.target(words, word);
    header.source = Frame.source(words, word);
    header.createdMs = Frame.createdMs(doubles, word) - offsetMs;
    header.deadlineMs = deadlineMs === 0 ? 0 : deadlineMs - offsetMs;
    header.release = Frame.release(doubles, word);
    header.payload = Frame.payload(words, word);
  }

  copyTo(to: WordMemory, word: number, length: number): void {
    const { frame, words } = this;
    const leftOut = this.#leftOutAt(frame);
    copyWords(words, Frame.hash(words, frame), to.words, word, leftOut);
    copyBytes(this, Frame.data(frame), to, word + leftOut, length - leftOut * 4);
  }

  /** The bytes after the header of the frame at `word`, including any omitted shapes. */
  bodyAt(word: number): Uint8Array {
    const { bytes, words } = this;
    const rest = bytes.subarray(Frame.dataByte(word), word * 4 + this.#lengthAt(word));
    const at = Frame.hash(words, word) * 4;
    if (at === 0) return rest;
    return Buffer.concat([bytes.subarray(at, at + this.#leftOutAt(word) * 4), rest]);
  }

  #grow(length: number): void {
    if (length <= this.bytes.length) return;
    const buffer = new ArrayBuffer(Math.max(FIRST_BYTES, 2 ** Math.ceil(Math.log2(length))));
    const bytes = new Uint8Array(buffer);
    bytes.set(this.content);
    this.bytes = bytes;
    this.words = new Int32Array(buffer);
    this.doubles = new Float64Array(buffer);
  }
}

/** Durable frames never omit shapes, because other code reads them in place. */
function isDurableAt(words: Int32Array, word: number): boolean {
  return Frame.has(words, word, FrameFlag.DURABLE);
}
