/**
 * A journal entry. It has the same bytes in the producing thread's ring and on disk: little-endian, padded to a
 * multiple of 8 bytes. Words 0 and 1 are the length and the kind, as in a frame.
 *
 *   ACCEPT   a durable or marked message, whole: its frame (`frame.ts`), with its origin in `operation`
 *   EVENT    an event that is marked or waits for a listener, in the same way
 *
 *   word 0        1      2       3       4
 *        ├ length ┼ kind ┼ agent ┼ bytes ┼ snapshot …                STATE
 *        ├ length ┼ kind ┼ agent ┼ 0 ────┤                           ENDED
 *        ├ length ┼ kind ┼ count ┼ where ┼ (origin, sequence) … f64  DONE
 *        ├ length ┼ kind ┼ count ┼ agent ┼ (origin, sequence) … f64  BROUGHT
 *        ├ length ┼ kind ┼ count ┼ 0 ────┼ (f64 operation, i32 agent, i32 outcome) …   OUTCOMES
 *        ├ length ┼ kind ┼ bytes ┼ 0 ────┼ f64 operation ┼ plan …    OPENED
 *        ├ length ┼ kind ┼ 0 ────┼ 0 ────┼ f64 operation ┤           CLOSED
 *        ├ length ┼ kind ┼ place ┼ 0 ────┼ f64 origin ┼ f64 sequence ┼ f64 digest ┤    SENT
 *        ├ length ┼ kind ┼ code ─┼ 0 ────┼ f64 origin ┼ f64 sequence ┼ f64 time ┤      DEAD
 *        ├ length ┼ kind ┼ 0 or 1┼ 0 ────┼ f64 cycle ┤               FLUSH
 *        ├ length ┼ kind ┼ bytes ┼ 0 ────┼ JSON …                    SHAPES, RUN, STORED
 *
 * **Origin** identifies the run of the mesh and the thread that a message comes from: run · 256 + thread. Together with
 * the thread's sequence number it is the message's permanent id.
 */

import { copyBytes, type WordMemory } from "./copy.ts";
import { FRAME_BYTES, FRAME_LENGTH, FRAME_PAYLOAD, FRAME_TYPE } from "./frame.ts";
import { SLOT_AUX, SLOT_FRAME } from "./layout.ts";
import type { FrameMemory } from "./ring.ts";

export const ENTRY_BYTES = 16;
/** Word offset of the entry's data. */
export const ENTRY_DATA = 4;
export const ENTRY_SUBJECT = 2;
export const ENTRY_DETAIL = 3;
/** Bytes per message in a DONE entry, and per outcome in an OUTCOMES entry. */
export const ENTRY_ITEM_BYTES = 16;
/** A DONE entry's `where`: finished only here, because another node took over. 0 means finished everywhere. */
export const HANDED_OVER = 1;
/** A DONE entry's `where`: a dead letter that the preceding ACCEPT entry replays. */
export const REPLAYED = 2;
/** A DONE entry's `where`: marked tells and events, whose ends wait for the checkpoint. */
export const OF_MARKED = 3;
/** Outcome of an agent that was READY and has not yet acted. */
export const HELD = 2;
/** Outcome of an agent that was unavailable at its send. The other outcomes are trinary states. */
export const SKIPPED = 3;
/** Word offset of the plan in an OPENED entry. */
export const OPENED_DATA = 6;
/** Bytes in a SENT entry. */
export const SENT_BYTES: number = ENTRY_BYTES + 24;

/** Bytes in a DEAD entry. */
export const DEAD_BYTES: number = ENTRY_BYTES + 24;

/** Bytes in a FLUSH entry. */
export const FLUSH_BYTES: number = ENTRY_BYTES + 8;

/** Entry kinds. The numbers differ from frame kinds, except those of ACCEPT and EVENT, which are frames. */
export const EntryKind = {
  /** `FrameKind.TELL` */
  ACCEPT: 5,
  /** `FrameKind.EVENT`. It is kept until its listeners have succeeded, and a DONE names it. */
  EVENT: 17,
  /** The newest snapshot of an agent. */
  STATE: 32,
  /** An agent has lost its state: restarted, stopped, quarantined. */
  ENDED: 33,
  /** Messages that were handled or handed to another node, and dead letters that were replayed or deleted. */
  DONE: 34,
  /** Agents' outcomes of operations. */
  OUTCOMES: 35,
  /** A mutating operation has begun. */
  OPENED: 36,
  CLOSED: 37,
  /** The shape table (`shapes.ts`) with which the following entries are encoded. */
  SHAPES: 38,
  /** Describes the mesh that wrote the following entries. */
  RUN: 39,
  /** The mesh stopped gracefully; nothing follows in this run. */
  STOPPED: 40,
  /** A send by a durable message's unfinished turn, recorded so that a repeated turn does not send it again. */
  SENT: 41,
  /**
   * Messages that a sector, identified by its first agent, had finished before it moved to this node. An empty BROUGHT
   * entry comes first and invalidates this journal's earlier entries about the sector's messages. Compaction also writes
   * these entries, for the recently finished messages of the segment that it deletes.
   */
  BROUGHT: 42,
  /** A message has become a dead letter. It is not delivered again, and its ACCEPT is kept until a DONE names it. */
  DEAD: 43,
  /** The count of commits that the SQLite store had on disk before the following entries. */
  STORED: 44,
  /** Only in a worker's ring: its flush is complete (1), or continues later (0). */
  FLUSH: 45,
} as const;

/** The text of a STOPPED entry if no earlier entry is live, so that damage to those loses nothing. */
export const NOTHING_LIVE = "empty";

/** Most threads in a mesh; part of the origin formula. */
const THREADS = 256;

/** The origin of the messages that `thread` sends in run number `run`. */
export function originOf(run: number, thread: number): number {
  return run * THREADS + thread;
}

/** The run number in an origin. */
export function runOf(origin: number): number {
  return Math.floor(origin / THREADS);
}

/** Whether an origin is the main thread's, whose messages come from outside rather than from a turn. */
export function isOfMain(origin: number): boolean {
  return origin % THREADS === 0;
}

/** Identifies the turn of a SENT entry that handled an operation instead of a message: `act` or `receive`. */
export interface OperationTurn {
  readonly operation: number;
  readonly agent: number;
  readonly acts: boolean;
}

/** Added to the agent index to distinguish `act` from `receive`; larger than any index. */
const ACTS = 2 ** 32;

/** Encodes an operation's turn as an (origin, sequence) key. A message's origin is never negative. */
export function turnKeyOf({ operation, agent, acts }: OperationTurn): readonly [number, number] {
  return [-operation, agent + (acts ? ACTS : 0)];
}

/** The inverse of {@link turnKeyOf}; undefined for a message. */
export function operationTurnOf(origin: number, sequence: number): OperationTurn | undefined {
  if (origin >= 0) return undefined;
  return { operation: -origin, agent: sequence % ACTS, acts: sequence >= ACTS };
}

/** Int32, Float64 and byte views of the memory that entries are read from. */
export type EntryMemory = FrameMemory;

/** Views of `buffer` from `offset` (a multiple of 8) on. */
export function entryMemory(buffer: ArrayBufferLike, offset = 0, length?: number): EntryMemory {
  const bytes = length ?? buffer.byteLength - offset;
  return {
    words: new Int32Array(buffer, offset, bytes >>> 2),
    doubles: new Float64Array(buffer, offset, bytes >>> 3),
    bytes: new Uint8Array(buffer, offset, bytes),
  };
}

/** Bytes that an entry of `length` occupies, including padding. */
export function entryRoom(length: number): number {
  return (length + 7) & ~7;
}

/** Writes the four header words of an entry at `word`. */
export function writeEntry(
  words: Int32Array,
  word: number,
  length: number,
  kind: number,
  subject: number,
  detail: number,
): void {
  words[word + FRAME_LENGTH] = length;
  words[word + FRAME_TYPE] = kind;
  words[word + ENTRY_SUBJECT] = subject;
  words[word + ENTRY_DETAIL] = detail;
}

/** Writes a STATE entry at `word`, with the snapshot in a `slot` of `custody`. */
export function writeState(
  to: WordMemory,
  word: number,
  agent: number,
  custody: WordMemory,
  slot: number,
): void {
  const bytes = custody.words[slot + SLOT_AUX];
  writeEntry(to.words, word, ENTRY_BYTES + bytes, EntryKind.STATE, agent, bytes);
  copyBytes(custody, slot + SLOT_FRAME, to, word + ENTRY_DATA, bytes);
}

/**
 * Fills the entry at `word`, whose header is written, with its items from place `from` of `list`. With a `stride` of 2 they are
 * messages (origin, sequence), and with 3 outcomes (operation, agent, outcome).
 */
export function fillItems(
  { words, doubles }: EntryMemory,
  word: number,
  list: readonly number[],
  from: number,
  stride: number,
): void {
  const end = from + stride * words[word + ENTRY_SUBJECT];
  for (let next = from, at = word + ENTRY_DATA; next < end; at += 4, next += stride) {
    doubles[at >>> 1] = list[next];
    if (stride === 2) {
      doubles[(at >>> 1) + 1] = list[next + 1];
    } else {
      words[at + 2] = list[next + 1];
      words[at + 3] = list[next + 2];
    }
  }
}

/** Writes a FLUSH entry at `word`, for the worker's `cycle`. */
export function writeFlush(
  { words, doubles }: EntryMemory,
  word: number,
  isComplete: boolean,
  cycle: number,
): void {
  writeEntry(words, word, FLUSH_BYTES, EntryKind.FLUSH, Number(isComplete), 0);
  doubles[(word + ENTRY_DATA) >>> 1] = cycle;
}

/** An ENDED entry in a dedicated buffer. */
export function endedEntry(agent: number): Uint8Array {
  const { words, bytes } = entryMemory(new ArrayBuffer(ENTRY_BYTES));
  writeEntry(words, 0, ENTRY_BYTES, EntryKind.ENDED, agent, 0);
  return bytes;
}

/** A CLOSED entry in a dedicated buffer. */
export function closedEntry(operation: number): Uint8Array {
  const { words, doubles, bytes } = entryMemory(new ArrayBuffer(OPENED_DATA * 4));
  writeEntry(words, 0, OPENED_DATA * 4, EntryKind.CLOSED, 0, 0);
  doubles[ENTRY_DATA >>> 1] = operation;
  return bytes;
}

/** An OPENED entry with an operation's record, in a dedicated buffer. */
export function openedEntry(operation: number, record: Uint8Array): Uint8Array {
  const length = OPENED_DATA * 4 + record.length;
  const { words, doubles, bytes } = entryMemory(new ArrayBuffer(entryRoom(length)));
  writeEntry(words, 0, length, EntryKind.OPENED, record.length, 0);
  doubles[ENTRY_DATA >>> 1] = operation;
  bytes.set(record, OPENED_DATA * 4);
  return bytes;
}

/** A DONE entry for one message or dead letter, in a dedicated buffer. */
export function doneEntry(origin: number, sequence: number): Uint8Array {
  const length = ENTRY_BYTES + ENTRY_ITEM_BYTES;
  const { words, doubles, bytes } = entryMemory(new ArrayBuffer(length));
  writeEntry(words, 0, length, EntryKind.DONE, 1, 0);
  doubles.set([origin, sequence], ENTRY_DATA >>> 1);
  return bytes;
}

/** Writes a SENT entry at `word` for the unfinished turn identified by `key` (origin, sequence). */
export function writeSent(
  { words, doubles }: Pick<EntryMemory, "words" | "doubles">,
  word: number,
  key: readonly [number, number],
  place: number,
  digest: number,
): void {
  writeEntry(words, word, SENT_BYTES, EntryKind.SENT, place, 0);
  doubles.set([...key, digest], (word + ENTRY_DATA) >>> 1);
}

/** The fields of a DEAD entry: the message's id, the reason code, and the time in ms since the epoch. */
export interface DeadMark extends MessageName {
  readonly code: number;
  readonly atMs: number;
}

/** Writes a DEAD entry at `word`. */
export function writeDead(
  { words, doubles }: Pick<EntryMemory, "words" | "doubles">,
  word: number,
  { origin, sequence, code, atMs }: DeadMark,
): void {
  writeEntry(words, word, DEAD_BYTES, EntryKind.DEAD, code, 0);
  doubles.set([origin, sequence, atMs], (word + ENTRY_DATA) >>> 1);
}

/** Reads the DEAD entry at `word`. */
export function readDead(
  { words, doubles }: Pick<EntryMemory, "words" | "doubles">,
  word: number,
): DeadMark {
  const at = (word + ENTRY_DATA) >>> 1;
  const code = words[word + ENTRY_SUBJECT];
  return { origin: doubles[at], sequence: doubles[at + 1], code, atMs: doubles[at + 2] };
}

/** Validates the entry at `word`, with `room` bytes available. Returns a description of the fault, or undefined. */
export function entryFault(words: Int32Array, word: number, room: number): string | undefined {
  if (room < ENTRY_BYTES) return `an entry of ${room} bytes`;
  const length = words[word + FRAME_LENGTH];
  if (length < ENTRY_BYTES || entryRoom(length) > room)
    return `an entry of ${length} bytes where there are ${room}`;
  const kind = words[word + FRAME_TYPE] & 0xff;
  const subject = words[word + ENTRY_SUBJECT];
  const needed = (bytes: number): string | undefined =>
    bytes <= length ? undefined : `an entry of kind ${kind} and ${length} bytes, not ${bytes}`;
  switch (kind) {
    case EntryKind.ACCEPT:
    case EntryKind.EVENT: {
      const payload = length < FRAME_BYTES ? 0 : words[word + FRAME_PAYLOAD];
      if (payload < 0) return `a payload of ${payload} bytes`;
      return needed(FRAME_BYTES + payload);
    }
    case EntryKind.STATE: {
      const bytes = words[word + ENTRY_DETAIL];
      if (subject < 0 || bytes < 0) return `a state of agent ${subject} of ${bytes} bytes`;
      return needed(ENTRY_BYTES + bytes);
    }
    case EntryKind.ENDED:
      return subject < 0 ? `the end of agent ${subject}` : undefined;
    case EntryKind.DONE:
    case EntryKind.BROUGHT:
    case EntryKind.OUTCOMES:
      if (subject < 0 || subject > length) return `${subject} items in ${length} bytes`;
      return needed(ENTRY_BYTES + subject * ENTRY_ITEM_BYTES);
    case EntryKind.OPENED:
      if (subject < 0) return `a plan of ${subject} bytes`;
      return needed(OPENED_DATA * 4 + subject);
    case EntryKind.CLOSED:
      return needed(OPENED_DATA * 4);
    case EntryKind.SENT:
      return subject < 0 ? `the message ${subject} of a turn` : needed(SENT_BYTES);
    case EntryKind.DEAD:
      return subject < 0 ? `a dead letter with reason ${subject}` : needed(DEAD_BYTES);
    case EntryKind.SHAPES:
    case EntryKind.RUN:
    case EntryKind.STORED:
      if (subject < 0) return `a text of ${subject} bytes`;
      return needed(ENTRY_BYTES + subject);
    case EntryKind.STOPPED:
      return undefined;
    default:
      return `unknown kind ${kind}`;
  }
}

/** The permanent id of a durable message. */
export interface MessageName {
  readonly origin: number;
  readonly sequence: number;
}
