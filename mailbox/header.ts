import {
  FRAME_CREATED_F64,
  FRAME_DATA,
  FRAME_DEADLINE_F64,
  FRAME_HASH,
  FRAME_LENGTH,
  FRAME_OPERATION_F64,
  FRAME_PAYLOAD,
  FRAME_RELEASE_F64,
  FRAME_SEQUENCE_F64,
  FRAME_SOURCE,
  FRAME_TARGET,
  FRAME_TYPE,
  FrameFlag,
  FrameKind,
} from "./frame.ts";

/** Header fields of a new frame. */
export interface Header {
  kind: number;
  priority: number;
  flags: number;
  target: number;
  source: number;
  operation: number;
  sequence: number;
  createdMs: number;
  deadlineMs: number;
  release: number;
  payload: number;
  /** OPERATION: the payload's hash. ASK: the asker's edge in the wait graph + 1. TELL and EVENT: see `embargo.ts`. */
  hash: number;
}

/** 1 for urgent frames (priority 3), which have a separate lane and a separate queue; else 0. */
export function urgency(priority: number): number {
  return (priority & 3) === 3 ? 1 : 0;
}

/** Whether frames of this kind are counted as messages. */
export function isMessage(kind: number): boolean {
  return kind === FrameKind.TELL || kind === FrameKind.ASK || kind === FrameKind.SIGNAL;
}

/** Marks a message, if it is a tell that is neither durable nor volatile. */
export function markTell(header: Header): void {
  const hasMode = (header.flags & (FrameFlag.DURABLE | FrameFlag.VOLATILE)) !== 0;
  if (header.kind === FrameKind.TELL && !hasMode) header.flags |= FrameFlag.MARKED;
}

/** Whether the header is that of a marked tell. */
export function isMarked({ kind, flags }: Header): boolean {
  return kind === FrameKind.TELL && (flags & FrameFlag.MARKED) !== 0;
}

/** Writes a header at `word`; `length` includes the payload. */
export function writeHeader(
  words: Int32Array,
  doubles: Float64Array,
  word: number,
  length: number,
  header: Header,
): void {
  words[word + FRAME_LENGTH] = length;
  words[word + FRAME_TYPE] = header.kind | (header.priority << 8) | (header.flags << 16);
  words[word + FRAME_TARGET] = header.target;
  words[word + FRAME_SOURCE] = header.source;
  const at = word >>> 1;
  doubles[at + FRAME_OPERATION_F64] = header.operation;
  doubles[at + FRAME_SEQUENCE_F64] = header.sequence;
  doubles[at + FRAME_CREATED_F64] = header.createdMs;
  doubles[at + FRAME_DEADLINE_F64] = header.deadlineMs;
  doubles[at + FRAME_RELEASE_F64] = header.release;
  words[word + FRAME_PAYLOAD] = header.payload;
  words[word + FRAME_HASH] = header.hash;
}

/** The inverse of {@link writeHeader}. `priority` is the whole byte, with an answer's state. */
export function readHeader(
  words: Int32Array,
  doubles: Float64Array,
  word: number,
  header: Header = emptyHeader(),
): Header {
  const type = words[word + FRAME_TYPE];
  header.kind = type & 0xff;
  header.priority = (type >>> 8) & 0xff;
  header.flags = type >>> 16;
  header.target = words[word + FRAME_TARGET];
  header.source = words[word + FRAME_SOURCE];
  const at = word >>> 1;
  header.operation = doubles[at + FRAME_OPERATION_F64];
  header.sequence = doubles[at + FRAME_SEQUENCE_F64];
  header.createdMs = doubles[at + FRAME_CREATED_F64];
  header.deadlineMs = doubles[at + FRAME_DEADLINE_F64];
  header.release = doubles[at + FRAME_RELEASE_F64];
  header.payload = words[word + FRAME_PAYLOAD];
  header.hash = words[word + FRAME_HASH];
  return header;
}

/** Copies all fields of a header. `Object.assign` takes ten times as long. */
export function copyHeader(from: Header, to: Header): void {
  to.kind = from.kind;
  to.priority = from.priority;
  to.flags = from.flags;
  to.target = from.target;
  to.source = from.source;
  to.operation = from.operation;
  to.sequence = from.sequence;
  to.createdMs = from.createdMs;
  to.deadlineMs = from.deadlineMs;
  to.release = from.release;
  to.payload = from.payload;
  to.hash = from.hash;
}

const scratch = new Float64Array(1);
const scratchWords = new Int32Array(scratch.buffer);

/** A frame's inline number, for a reader that has no Float64 view of the memory. */
export function inlineNumberAt(words: Int32Array, word: number): number {
  scratchWords[0] = words[word + FRAME_RELEASE_F64 * 2];
  scratchWords[1] = words[word + FRAME_RELEASE_F64 * 2 + 1];
  return scratch[0];
}

/**
 * A reusable header, all zeros. Its double fields start as NaN so that V8 stores them as doubles. Otherwise the first
 * fractional deadline would deoptimize all the code that sends.
 */
export function emptyHeader(): Header {
  const header = {
    kind: 0,
    priority: 0,
    flags: 0,
    target: 0,
    source: 0,
    operation: Number.NaN,
    sequence: Number.NaN,
    createdMs: Number.NaN,
    deadlineMs: Number.NaN,
    release: Number.NaN,
    payload: 0,
    hash: 0,
  };
  const zeros = { operation: 0, sequence: 0, createdMs: 0, deadlineMs: 0, release: 0 };
  return Object.assign(header, zeros);
}

/** A frame's message without the frame: its inline number or its encoded bytes. Undefined if it has neither. */
export function readPayload(
  words: Int32Array,
  word: number,
  bytesAt = (from: number, length: number): { readonly bytes: Uint8Array } => ({
    bytes: new Uint8Array(words.buffer, words.byteOffset + from, length).slice(),
  }),
): { readonly number: number } | { readonly bytes: Uint8Array } | undefined {
  const flags = words[word + FRAME_TYPE] >>> 16;
  if ((flags & FrameFlag.NOTHING) !== 0) return undefined;
  if ((flags & FrameFlag.NUMBER) !== 0) return { number: inlineNumberAt(words, word) };
  return bytesAt((word + FRAME_DATA) * 4, words[word + FRAME_PAYLOAD]);
}
