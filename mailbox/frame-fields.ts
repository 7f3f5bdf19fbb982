/**
 * The fields of a frame's header, for code outside this directory: `import * as Frame`. `at` is the frame's word offset,
 * also for the Float64 fields. V8 inlines these functions. `frame.ts` has the layout.
 */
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
  frameFlags,
  frameKind,
  framePriority,
} from "./frame.ts";

/** The length of the frame with its header, bytes. */
export function length(words: Int32Array, at: number): number {
  return words[at + FRAME_LENGTH];
}

/** The type word: kind, priority and flags. */
export function type(words: Int32Array, at: number): number {
  return words[at + FRAME_TYPE];
}

/** The row that the frame is for. */
export function target(words: Int32Array, at: number): number {
  return words[at + FRAME_TARGET];
}

/** The row that sent the frame, or NOBODY. */
export function source(words: Int32Array, at: number): number {
  return words[at + FRAME_SOURCE];
}

/** Bytes after the header or, with flag REFERENCE, the position in the sender's payload store. */
export function payload(words: Int32Array, at: number): number {
  return words[at + FRAME_PAYLOAD];
}

/** OPERATION: the payload's hash. ASK: the asker's edge in the wait graph + 1. */
export function hash(words: Int32Array, at: number): number {
  return words[at + FRAME_HASH];
}

/** The FrameKind, or in a journal the EntryKind. */
export function kind(words: Int32Array, at: number): number {
  return frameKind(words[at + FRAME_TYPE]);
}

/** The priority, 0 to 3. */
export function priority(words: Int32Array, at: number): number {
  return framePriority(words[at + FRAME_TYPE]);
}

/** The FrameFlag bits. */
export function flags(words: Int32Array, at: number): number {
  return frameFlags(words[at + FRAME_TYPE]);
}

/** Whether the frame has any of these FrameFlag bits. */
export function has(words: Int32Array, at: number, bits: number): boolean {
  return (frameFlags(words[at + FRAME_TYPE]) & bits) !== 0;
}

/** The operation, ask id, receipt or journal origin, depending on the kind and flags. */
export function operation(doubles: Float64Array, at: number): number {
  return doubles[(at >> 1) + FRAME_OPERATION_F64];
}

/** The sender's number for the message. */
export function sequence(doubles: Float64Array, at: number): number {
  return doubles[(at >> 1) + FRAME_SEQUENCE_F64];
}

/** When the frame was sent. */
export function createdMs(doubles: Float64Array, at: number): number {
  return doubles[(at >> 1) + FRAME_CREATED_F64];
}

/** When the message expires; 0 for never. */
export function deadlineMs(doubles: Float64Array, at: number): number {
  return doubles[(at >> 1) + FRAME_DEADLINE_F64];
}

/** An operation's T, or with flag NUMBER the message. */
export function release(doubles: Float64Array, at: number): number {
  return doubles[(at >> 1) + FRAME_RELEASE_F64];
}

/** The word offset of the payload. */
export function data(at: number): number {
  return at + FRAME_DATA;
}

/** The byte offset of the payload. */
export function dataByte(at: number): number {
  return (at + FRAME_DATA) * 4;
}

/** Writes {@link length}. */
export function setLength(words: Int32Array, at: number, value: number): void {
  words[at + FRAME_LENGTH] = value;
}

/** Writes {@link type}. */
export function setType(words: Int32Array, at: number, value: number): void {
  words[at + FRAME_TYPE] = value;
}

/** Writes {@link target}. */
export function setTarget(words: Int32Array, at: number, value: number): void {
  words[at + FRAME_TARGET] = value;
}

/** Writes {@link source}. */
export function setSource(words: Int32Array, at: number, value: number): void {
  words[at + FRAME_SOURCE] = value;
}

/** Writes {@link payload}. */
export function setPayload(words: Int32Array, at: number, value: number): void {
  words[at + FRAME_PAYLOAD] = value;
}

/** Writes {@link hash}. */
export function setHash(words: Int32Array, at: number, value: number): void {
  words[at + FRAME_HASH] = value;
}

/** Writes {@link operation}. */
export function setOperation(doubles: Float64Array, at: number, value: number): void {
  doubles[(at >> 1) + FRAME_OPERATION_F64] = value;
}

/** Writes {@link sequence}. */
export function setSequence(doubles: Float64Array, at: number, value: number): void {
  doubles[(at >> 1) + FRAME_SEQUENCE_F64] = value;
}

/** Writes {@link createdMs}. */
export function setCreatedMs(doubles: Float64Array, at: number, value: number): void {
  doubles[(at >> 1) + FRAME_CREATED_F64] = value;
}

/** Writes {@link deadlineMs}. */
export function setDeadlineMs(doubles: Float64Array, at: number, value: number): void {
  doubles[(at >> 1) + FRAME_DEADLINE_F64] = value;
}

/** Writes {@link release}. */
export function setRelease(doubles: Float64Array, at: number, value: number): void {
  doubles[(at >> 1) + FRAME_RELEASE_F64] = value;
}

/** Sets these FrameFlag bits. */
export function addFlags(words: Int32Array, at: number, bits: number): void {
  words[at + FRAME_TYPE] |= bits << 16;
}

/** Clears these flags. */
export function removeFlags(words: Int32Array, at: number, bits: number): void {
  words[at + FRAME_TYPE] &= ~(bits << 16);
}

/** Clears these FrameFlag bits. */
export function clearFlags(words: Int32Array, at: number, bits: number): void {
  words[at + FRAME_TYPE] &= ~(bits << 16);
}
