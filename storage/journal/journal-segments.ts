import { MeshError } from "../../base/api/actor/errors.ts";
import {
  type JournalBatch,
  nextBatch,
  readBatch,
  readSegmentHeader,
  SEGMENT_BYTES,
  type SegmentHeader,
  visitEntries,
} from "../../mailbox/journal-batch.ts";
import { type EntryMemory, entryMemory } from "../../mailbox/journal-entry.ts";
import type { JournalReader } from "./journal-files.ts";

const NAME = /^segment-(\d{12})\.journal$/;

/** Name of the segment with this number. */
export function segmentName(number: number): string {
  return `segment-${String(number).padStart(12, "0")}.journal`;
}

/** The segment numbers among these file names, oldest first. */
export function segmentNumbers(names: readonly string[]): number[] {
  return names
    .map((name) => NAME.exec(name)?.[1])
    .filter((digits) => digits !== undefined)
    .map(Number)
    .sort((a, b) => a - b);
}

/** The journal on disk is damaged. The error names the file and offset; damage is never skipped silently. */
export class JournalCorruptError extends MeshError {
  readonly file: string;
  /** Byte offset in the file. */
  readonly offset: number;
  /** The message without the advice. */
  readonly fault: string;

  constructor(file: string, offset: number, fault: string) {
    const text = `${file} is damaged at byte ${offset}: ${fault}`;
    super(
      "MESH_JOURNAL_CORRUPT",
      `journal: ${text}; nothing was changed. Restore the file, copy what is intact into a new directory ` +
        "(mesh-30k salvage --to DIR), or set the journal aside and start empty (start --fresh, or fresh: true)",
    );
    this.file = file;
    this.offset = offset;
    this.fault = text;
  }
}

/** A segment as read, and how many of its bytes are valid. */
export interface ReadSegment {
  readonly number: number;
  readonly header: SegmentHeader;
  /** Length of the valid prefix. */
  readonly bytes: number;
  /** Bytes after that prefix, from a batch that was never completed. */
  readonly tornBytes: number;
}

/** Called for each entry of a journal, in order. `memory` has the whole segment with the number `segment`. */
export type EntryVisitor = (
  memory: EntryMemory,
  word: number,
  ordinal: number,
  segment: number,
) => void;

/** The result of reading all segments of a journal. */
export interface ReadJournal {
  readonly segments: readonly ReadSegment[];
  /** The numbers of the next batch and the next entry. */
  readonly sequence: number;
  readonly ordinal: number;
  /** The name of a last segment that was created without a complete header; the caller removes it. */
  readonly headerless: string | undefined;
}

/**
 * Reads a journal from its oldest segment to its end. A torn batch at the very end was never acknowledged and is
 * skipped. Any other damage throws {@link JournalCorruptError}.
 */
export function readJournal(files: JournalReader, visit: EntryVisitor): ReadJournal {
  const numbers = segmentNumbers(files.list());
  const headerless = findHeaderless(files, numbers);
  const segments: ReadSegment[] = [];
  let next: Due = { sequence: 1, ordinal: undefined };
  for (const [place, number] of numbers.entries()) {
    const name = segmentName(number);
    const current = readMemory(files, name);
    const header = headerOf(current, name);
    if (place === 0) next = { sequence: header.sequence, ordinal: undefined };
    const fault = faultOfHeader(header, number, numbers[place - 1], next.sequence);
    if (fault !== undefined) throw new JournalCorruptError(name, 0, fault);
    const successor = place + 1 < numbers.length ? segmentName(numbers[place + 1]) : undefined;
    const end =
      successor === undefined
        ? undefined
        : headerOf(readBeginning(files, successor), successor).previousBytes;
    const read = readSegment(current, number, next, end, visit);
    const tornBytes = current.bytes.length - read.bytes;
    segments.push({ number, header, bytes: read.bytes, tornBytes });
    next = read.next;
  }
  return { segments, sequence: next.sequence, ordinal: next.ordinal ?? 1, headerless };
}

/** The expected next batch and entry numbers. The oldest remaining segment may begin with any entry. */
interface Due {
  readonly sequence: number;
  readonly ordinal: number | undefined;
}

function faultOfHeader(
  header: SegmentHeader,
  number: number,
  before: number | undefined,
  sequence: number,
): string | undefined {
  if (header.number !== number) return `its header says that it is segment ${header.number}`;
  if (before !== undefined && number !== before + 1)
    return `segment ${number - 1} before it is missing`;
  if (header.sequence !== sequence)
    return `it begins with batch ${header.sequence}, not ${sequence}`;
  return undefined;
}

/** A segment's header is synced before any batch is written, so a last segment without a whole header is empty. */
function findHeaderless(files: JournalReader, numbers: number[]): string | undefined {
  const last = numbers.at(-1);
  if (last === undefined) return undefined;
  const name = segmentName(last);
  const memory = readBeginning(files, name);
  if (memory.bytes.length > SEGMENT_BYTES || typeof readSegmentHeader(memory) !== "string")
    return undefined;
  numbers.pop();
  return name;
}

function headerOf(memory: EntryMemory, name: string): SegmentHeader {
  const header = readSegmentHeader(memory);
  if (typeof header === "string") throw new JournalCorruptError(name, 0, header);
  return header;
}

/** Reads one segment up to `end`, or to where its last batch is torn. */
function readSegment(
  memory: EntryMemory,
  number: number,
  first: Due,
  end: number | undefined,
  visit: EntryVisitor,
): { bytes: number; next: Due } {
  const name = segmentName(number);
  const size = memory.bytes.length;
  const stop = end ?? size;
  if (stop > size)
    throw new JournalCorruptError(name, size, `it ends here, but ${stop} bytes were committed`);
  let { sequence, ordinal } = first;
  let offset = SEGMENT_BYTES;
  while (offset < stop) {
    const batch = readBatch(memory, offset, stop);
    if ("fault" in batch) {
      if (batch.torn && end === undefined && nextBatch(memory, offset + 1, size) < 0) break;
      throw new JournalCorruptError(name, offset, batch.fault);
    }
    const fault = faultOfOrder(batch, sequence, ordinal);
    if (fault !== undefined) throw new JournalCorruptError(name, offset, fault);
    visitEntries(memory, batch, (word, place) => visit(memory, word, place, number));
    offset += batch.bytes;
    sequence = batch.sequence + 1;
    ordinal = batch.ordinal + batch.count;
  }
  return { bytes: offset, next: { sequence, ordinal } };
}

function faultOfOrder(
  batch: JournalBatch,
  sequence: number,
  ordinal: number | undefined,
): string | undefined {
  if (batch.sequence !== sequence) return `batch ${batch.sequence} where ${sequence} was expected`;
  if (ordinal !== undefined && batch.ordinal !== ordinal)
    return `entry ${batch.ordinal} where ${ordinal} was expected`;
  return undefined;
}

/** Reads a file as entry memory. Trailing bytes short of a multiple of eight appear in `bytes` only. */
export function readMemory(
  files: JournalReader,
  name: string,
  spare?: ArrayBufferLike,
): EntryMemory {
  return memoryOf(files.read(name, spare));
}

/** At least a segment's header and one more byte, as far as it has those. */
function readBeginning(files: JournalReader, name: string): EntryMemory {
  return memoryOf(files.part?.(name, 0, SEGMENT_BYTES + 1) ?? files.read(name));
}

function memoryOf(bytes: Uint8Array): EntryMemory {
  const { words, doubles } = entryMemory(bytes.buffer, 0, bytes.length & ~7);
  return { words, doubles, bytes };
}
