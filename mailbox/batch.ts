import {
  BATCH_BYTES,
  FRAME_LENGTH,
  FRAME_OPERATION_F64,
  FRAME_SEQUENCE_F64,
  FRAME_SOURCE,
  FRAME_TARGET,
  FRAME_TYPE,
  FrameKind,
} from "./frame.ts";

export { BATCH_BYTES };

/**
 * The batch header: a frame of two cells that precedes the frames made visible by one publication.
 *
 *   byte 0        4      8       12       16      24         32         64              128
 *        ├ length ┼ type ┼ count ┼ source ┼ epoch ┼ sequence ┼ root ────┼ signature ────┤
 *          i32      i32    i32     i32      f64     f64        32 bytes   64 bytes
 *
 * `count` frames follow, written by thread `source` in incarnation `epoch`. `sequence` numbers that incarnation's
 * batches on this lane, from 1. `root` is the hash root of the frames, and `signature` (Ed25519) covers the header up
 * to the signature. Both are zero in an unsigned batch.
 */
export const BATCH_COUNT: number = FRAME_TARGET;
export const BATCH_SOURCE: number = FRAME_SOURCE;
export const BATCH_EPOCH_F64: number = FRAME_OPERATION_F64;
export const BATCH_SEQUENCE_F64: number = FRAME_SEQUENCE_F64;
/**
 * Bit in the header's type word. If set, `root` hashes the frames in contiguous runs, which break at the end of the
 * ring. Otherwise it hashes each frame separately.
 */
export const BATCH_IN_RUNS: number = 1 << 8;
/** Word offset of the root, and its length in bytes. */
export const BATCH_ROOT = 8;
export const BATCH_ROOT_BYTES = 32;
/** Word offset of the signature, and its length in bytes. */
export const BATCH_SIGNATURE = 16;
export const BATCH_SIGNATURE_BYTES = 64;

const ROOT_F64 = BATCH_ROOT >>> 1;
const END_F64 = BATCH_BYTES >>> 3;

/** Writes the header of an unsigned batch at `at`, an even word offset. */
export function writeBatchHeader(
  words: Int32Array,
  doubles: Float64Array,
  at: number,
  count: number,
  source: number,
  epoch: number,
  sequence: number,
): void {
  words[at + FRAME_LENGTH] = BATCH_BYTES;
  words[at + FRAME_TYPE] = FrameKind.BATCH;
  words[at + BATCH_COUNT] = count;
  words[at + BATCH_SOURCE] = source;
  const double = at >>> 1;
  doubles[double + BATCH_EPOCH_F64] = epoch;
  doubles[double + BATCH_SEQUENCE_F64] = sequence;
  // The cells held other frames before. Clear them so that an unsigned batch does not look signed.
  for (let i = ROOT_F64; i < END_F64; i++) doubles[double + i] = 0;
}
