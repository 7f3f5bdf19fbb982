/**
 * The journal's batch and segment headers. A batch is the unit of writing and is atomic: one checksum covers all of it.
 *
 *   byte 0       4        8     12      16         24        32
 *        ├ magic ┼ length ┼ sum ┼ count ┼ sequence ┼ ordinal ┼ entries (`journal-entry.ts`) …
 *          u32     u32      u32   u32     f64        f64
 *
 * `length` is the size of the entries in bytes. `sequence` counts batches, and `ordinal` entries, since the journal was
 * created.
 *
 *   byte 0       4         8     12   16    24       32         40         48     64
 *        ├ magic ┼ version ┼ sum ┼ 0 ─┼ run ┼ number ┼ sequence ┼ previous ┼ 0 … ┤   a segment's header
 *          u32     u32       u32        f64   f64      f64        f64
 *
 * `sequence` is that of the segment's first batch. `previous` is the number of valid bytes in the previous segment, or
 * -1 if there is none. Anything after those bytes was rewritten in this segment.
 */
import { crc32 } from "node:zlib";
import { FRAME_LENGTH } from "./frame.ts";
import { type EntryMemory, entryFault, entryMemory, entryRoom } from "./journal-entry.ts";

export const JOURNAL_BATCH_BYTES = 32;
export const SEGMENT_BYTES = 64;
const BATCH_MAGIC = 0x424a334d;
const SEGMENT_MAGIC = 0x534a334d;
/**
 * All versions have the same layout. Version 2 may have a table of refs, version 3 also events and operations' records,
 * version 4 also a backlog of events with their sectors, and their dead letters, and version 5 also the records of members.
 */
const VERSION = 5;

const MAGIC = 0;
const LENGTH = 1;
const SUM = 2;
const COUNT = 3;
const SEQUENCE_F64 = 2;
const ORDINAL_F64 = 3;
const RUN_F64 = 2;
const NUMBER_F64 = 3;
const FIRST_SEQUENCE_F64 = 4;
const PREVIOUS_F64 = 5;

/** The fields of a segment header. */
export interface SegmentHeader {
  readonly run: number;
  readonly number: number;
  readonly sequence: number;
  readonly previousBytes: number;
}

/** The fields of a batch header, and the batch's byte offset. */
export interface JournalBatch {
  readonly offset: number;
  /** Size of the whole batch, including the header. */
  readonly bytes: number;
  readonly count: number;
  readonly sequence: number;
  readonly ordinal: number;
}

/** Why no batch could be read. */
export interface BatchFault {
  readonly fault: string;
  /** True if this may be a torn write left by a crash: the batch is incomplete or its checksum is wrong. */
  readonly torn: boolean;
}

/** Writes the header and checksum of a batch at byte 0, whose `length` bytes of entries are already in place. */
export function sealBatch(
  memory: EntryMemory,
  length: number,
  count: number,
  sequence: number,
  ordinal: number,
): void {
  const { words, doubles } = memory;
  words[MAGIC] = BATCH_MAGIC;
  words[LENGTH] = length;
  words[COUNT] = count;
  doubles[SEQUENCE_F64] = sequence;
  doubles[ORDINAL_F64] = ordinal;
  words[SUM] = sumOf(memory.bytes, 0, JOURNAL_BATCH_BYTES + length);
}

/** Encodes a segment header. */
export function segmentHeader(header: SegmentHeader): Uint8Array {
  const { words, doubles, bytes } = entryMemory(new ArrayBuffer(SEGMENT_BYTES));
  words[MAGIC] = SEGMENT_MAGIC;
  words[LENGTH] = VERSION;
  doubles[RUN_F64] = header.run;
  doubles[NUMBER_F64] = header.number;
  doubles[FIRST_SEQUENCE_F64] = header.sequence;
  doubles[PREVIOUS_F64] = header.previousBytes;
  words[SUM] = sumOf(bytes, 0, SEGMENT_BYTES);
  return bytes;
}

/** Reads a segment header, or returns a description of its fault. */
export function readSegmentHeader({ words, doubles, bytes }: EntryMemory): SegmentHeader | string {
  if (bytes.length < SEGMENT_BYTES) return `${bytes.length} bytes, less than a header`;
  if (words[MAGIC] !== SEGMENT_MAGIC) return "it does not start with a journal segment header";
  if (words[SUM] !== sumOf(bytes, 0, SEGMENT_BYTES)) return "its header checksum is wrong";
  if (words[LENGTH] < 1 || words[LENGTH] > VERSION)
    return `version ${words[LENGTH]}, this one reads 1 to ${VERSION}`;
  return {
    run: doubles[RUN_F64],
    number: doubles[NUMBER_F64],
    sequence: doubles[FIRST_SEQUENCE_F64],
    previousBytes: doubles[PREVIOUS_F64],
  };
}

/** Validates the batch at byte `offset` (a multiple of 8) and its entries. Returns its header or the fault. */
export function readBatch(
  memory: EntryMemory,
  offset: number,
  end: number,
): JournalBatch | BatchFault {
  const { words, doubles, bytes } = memory;
  const room = end - offset;
  if (room < JOURNAL_BATCH_BYTES) return torn(`${room} bytes, less than the header of a batch`);
  const word = offset >>> 2;
  if (words[word + MAGIC] !== BATCH_MAGIC) return torn("no batch begins here");
  const length = words[word + LENGTH];
  if (length < 0 || length % 8 !== 0 || length > room - JOURNAL_BATCH_BYTES)
    return torn(`a batch of ${length} bytes where there are ${room - JOURNAL_BATCH_BYTES}`);
  if (words[word + SUM] !== sumOf(bytes, offset, JOURNAL_BATCH_BYTES + length))
    return torn("the batch checksum is wrong");
  const count = words[word + COUNT];
  const fault = entriesFault(words, offset + JOURNAL_BATCH_BYTES, length, count);
  if (fault !== undefined) return { fault, torn: false };
  const at = offset >>> 3;
  return {
    offset,
    bytes: JOURNAL_BATCH_BYTES + length,
    count,
    sequence: doubles[at + SEQUENCE_F64],
    ordinal: doubles[at + ORDINAL_F64],
  };
}

function torn(fault: string): BatchFault {
  return { fault, torn: true };
}

function entriesFault(
  words: Int32Array,
  first: number,
  length: number,
  count: number,
): string | undefined {
  let offset = first;
  let seen = 0;
  while (offset < first + length) {
    const fault = entryFault(words, offset >>> 2, first + length - offset);
    if (fault !== undefined) return fault;
    offset += entryRoom(words[(offset >>> 2) + FRAME_LENGTH]);
    seen++;
  }
  return seen === count ? undefined : `${seen} entries, not ${count}`;
}

/** Calls `visit` with the word offset of each entry in a batch that {@link readBatch} has validated. */
export function visitEntries(
  { words }: EntryMemory,
  batch: JournalBatch,
  visit: (word: number, ordinal: number) => void,
): void {
  let offset = batch.offset + JOURNAL_BATCH_BYTES;
  const end = batch.offset + batch.bytes;
  for (let ordinal = batch.ordinal; offset < end; ordinal++) {
    const word = offset >>> 2;
    visit(word, ordinal);
    offset += entryRoom(words[word + FRAME_LENGTH]);
  }
}

/**
 * Offset of the next valid batch at or after byte `offset`, or -1. A batch is written only after the previous one is on
 * disk, so no valid batch follows a torn write.
 */
export function nextBatch(memory: EntryMemory, offset: number, end: number): number {
  const { words } = memory;
  for (let at = (offset + 7) & ~7; at + JOURNAL_BATCH_BYTES <= end; at += 8) {
    if (words[at >>> 2] === BATCH_MAGIC && !("fault" in readBatch(memory, at, end))) return at;
  }
  return -1;
}

/** CRC-32 of a header and its data, skipping the checksum field, as a signed 32-bit integer. */
function sumOf(bytes: Uint8Array, offset: number, length: number): number {
  const before = crc32(bytes.subarray(offset, offset + SUM * 4));
  return crc32(bytes.subarray(offset + SUM * 4 + 4, offset + length), before) | 0;
}
