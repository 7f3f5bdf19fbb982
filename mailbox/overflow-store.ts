/**
 * A record of the overflow's index:
 *
 *   word 0       2      4          5        6       7
 *        ├ STAMP ┼ RANK ┼ POSITION ┼ LENGTH ┼ OWNER ┼ TYPE ┤
 *          f64     f64
 *
 * At POSITION is a copy of the message's custody slot, with the thread's frozen time in place of the stamp.
 */
import { type Custody, survivingState } from "./custody.ts";
import {
  FRAME_BYTES,
  FRAME_DEADLINE_F64,
  FRAME_LENGTH,
  FRAME_SOURCE,
  FRAME_TARGET,
  FRAME_TYPE,
  frameKind,
  ttlPausesWhenFrozen,
} from "./frame.ts";
import { type Header, writeHeader } from "./header.ts";
import { entryMemory } from "./journal-entry.ts";
import {
  CUSTODY_CHUNK_BYTES,
  SLOT_FRAME,
  SLOT_HEADER_BYTES,
  SLOT_STAMP_F64,
  SlotState,
} from "./layout.ts";
import { EMPTY } from "./mailboxes.ts";
import {
  OVERFLOW_RECORD_BYTES,
  type OverflowGauge,
  type OverflowMemory,
} from "./overflow-memory.ts";
import { OVERFLOW_UNIT_BYTES, type OverflowFile, OverflowSpace } from "./overflow-space.ts";
import type { FrameMemory } from "./ring.ts";

const STAMP_F64 = 0;
const RANK_F64 = 1;
const POSITION = 4;
const LENGTH = 5;
const OWNER = 6;
const TYPE = 7;
const RECORD_WORDS = OVERFLOW_RECORD_BYTES / 4;
const RECORD_DOUBLES = OVERFLOW_RECORD_BYTES / 8;
/** Records by which the index grows. */
const GROWTH = 8192;
/** The reference of record 0. References count down from here, clear of slots, EMPTY and FULL. */
const FIRST_REF = -2;

/** The owner of an outgoing frame whose payload is an entry for the journal: see `entry-queue.ts`. */
export const FOR_JOURNAL = -1;

/** Where a waiting message is: a custody slot, which is positive, or a reference into the overflow, which is negative. */
export type MessageEntry = number;

/** Whether a message is in the overflow, not in custody. */
export function isOverflowed(entry: MessageEntry): boolean {
  return entry <= FIRST_REF;
}

/** The collaborators of {@link OverflowStore}. */
export interface OverflowStoreParts {
  readonly memory: OverflowMemory;
  readonly thread: number;
  readonly custody: Custody;
  readonly gauge: OverflowGauge;
  readonly file: OverflowFile | undefined;
  /** The index that stands for senders outside the mesh. */
  readonly outside: number;
}

/** A thread's messages in custody and in the overflow, each list in order of acceptance. */
export interface SurvivingMessages {
  readonly messages: readonly MessageEntry[];
  readonly outgoing: readonly MessageEntry[];
}

/**
 * The messages of a thread that wait outside its custody. Like custody it outlives the thread, and only that thread
 * writes it. It is not durable: after a crash of the process, durable messages come from the journal.
 *
 * A move to or from custody keeps the message's stamp and rank, so it does not depend on the open cycle's commit. If
 * the thread dies during a move, both places have the rank, and recovery keeps the copy in custody.
 */
export class OverflowStore {
  /** Why a message could not be stored or read, until the caller clears it. */
  fault: unknown;
  readonly #parts: OverflowStoreParts;
  readonly #custody: Custody;
  readonly #index: SharedArrayBuffer;
  readonly #space: OverflowSpace;
  #words = new Int32Array(0) as Int32Array;
  #doubles = new Float64Array(0) as Float64Array;
  #scratch: FrameMemory | undefined;
  /** Records from this one on have never been used. The free ones below it are linked through POSITION. */
  #fresh = 0;
  #free = -1;
  #count = 0;
  #bytes = 0;
  /** References whose message ended in the open cycle. */
  readonly #ended: number[] = [];

  constructor(parts: OverflowStoreParts) {
    const { memory, thread, file } = parts;
    this.#parts = parts;
    this.#custody = parts.custody;
    this.#index = memory.indexes[thread];
    this.#space = new OverflowSpace(memory.bodies[thread], file, thread && memory.capacityBytes);
  }

  get isEmpty(): boolean {
    return this.#count === 0;
  }

  /** Whether a message of any size fits, unless the file cannot be written. */
  get hasRoom(): boolean {
    const records = this.#index.maxByteLength / OVERFLOW_RECORD_BYTES;
    return this.#count < records && this.#space.hasRoom;
  }

  /** Whether {@link trim} may have something to do. */
  get usesFile(): boolean {
    return this.#space.usesFile;
  }

  /** Moves a queued message out of custody and returns its reference; the slot if it cannot be stored. */
  put(slot: number): MessageEntry {
    const { words, doubles, bytes } = this.#custody;
    const end = (slot + SLOT_FRAME) * 4 + words[slot + SLOT_FRAME + FRAME_LENGTH];
    this.#scratchMemory().bytes.set(bytes.subarray(slot * 4, end));
    const stamp = doubles[(slot >>> 1) + SLOT_STAMP_F64];
    const ref = this.#add(
      words[slot + SLOT_FRAME + FRAME_TARGET],
      this.#custody.rankOf(slot),
      stamp,
    );
    if (ref === EMPTY) return slot;
    this.#custody.free(slot);
    return ref;
  }

  /** Stores a message that `cycle` sends, with `length` bytes of `payload`. Returns its reference, or EMPTY. */
  putOutgoing(
    header: Header,
    payload: Uint8Array,
    length: number,
    owner: number,
    cycle: number,
  ): number {
    const { words, doubles, bytes } = this.#scratchMemory();
    writeHeader(words, doubles, SLOT_FRAME, FRAME_BYTES + length, header);
    bytes.set(payload.subarray(0, length), SLOT_HEADER_BYTES + FRAME_BYTES);
    return this.#add(owner, this.#custody.nextRank++, cycle * 8 + SlotState.OUTGOING);
  }

  /** Stores the slot in the scratch memory. The stamp is written last, and makes the record count. */
  #add(owner: number, rank: number, stamp: number): number {
    const { gauge, thread } = this.#parts;
    const { words, doubles, bytes } = this.#scratchMemory();
    const length = words[SLOT_FRAME + FRAME_LENGTH];
    doubles[SLOT_STAMP_F64] = gauge.frozenMs(thread);
    let position: number;
    try {
      if (this.#free < 0) this.#growTo(this.#fresh + 1);
      position = this.#space.store(bytes, SLOT_HEADER_BYTES + length);
    } catch (error) {
      this.fault = error;
      return EMPTY;
    }
    const record = this.#free < 0 ? this.#fresh++ : this.#free;
    const at = record * RECORD_WORDS;
    if (record === this.#free) this.#free = this.#words[at + POSITION];
    this.#words[at + POSITION] = position / OVERFLOW_UNIT_BYTES;
    this.#words[at + LENGTH] = length;
    this.#words[at + OWNER] = owner;
    this.#words[at + TYPE] = words[SLOT_FRAME + FRAME_TYPE];
    this.#doubles[record * RECORD_DOUBLES + RANK_F64] = rank;
    this.#doubles[record * RECORD_DOUBLES + STAMP_F64] = stamp;
    this.#account(1, length);
    return FIRST_REF - record;
  }

  /** Moves a message into a free `slot` that is large enough. False, with the slot freed, if it cannot be read. */
  take(ref: number, slot: number): boolean {
    const { doubles, bytes } = this.#custody;
    const copy = this.tryRead(ref);
    if (copy === undefined) {
      this.#custody.free(slot);
      return false;
    }
    bytes.set(copy.bytes.subarray(8, SLOT_HEADER_BYTES + this.lengthOf(ref)), slot * 4 + 8);
    doubles[(slot >>> 1) + SLOT_STAMP_F64] = this.#doubles[stampOf(ref)];
    this.#release(ref);
    return true;
  }

  /** A copy of the message as a slot at word 0, valid until the next call. Throws if the file cannot be read. */
  read(ref: number): FrameMemory {
    const { gauge, thread, outside } = this.#parts;
    const at = wordOf(ref);
    const copy = this.#scratchMemory();
    const { words, doubles } = copy;
    const position = this.#words[at + POSITION] * OVERFLOW_UNIT_BYTES;
    this.#space.read(copy.bytes, SLOT_HEADER_BYTES + this.#words[at + LENGTH], position);
    const type = this.#words[at + TYPE];
    words[SLOT_FRAME + FRAME_TYPE] = type;
    if (this.#doubles[stampOf(ref)] % 8 === SlotState.QUEUED)
      words[SLOT_FRAME + FRAME_TARGET] = this.#words[at + OWNER];
    const deadline = (SLOT_FRAME >>> 1) + FRAME_DEADLINE_F64;
    const source = words[SLOT_FRAME + FRAME_SOURCE];
    if (doubles[deadline] !== 0 && ttlPausesWhenFrozen(frameKind(type), source, outside))
      doubles[deadline] += gauge.frozenMs(thread) - doubles[SLOT_STAMP_F64];
    return copy;
  }

  /** Like {@link read}, but sets {@link fault} and returns undefined instead of throwing. */
  tryRead(ref: number): FrameMemory | undefined {
    try {
      return this.read(ref);
    } catch (error) {
      this.fault = error;
      return undefined;
    }
  }

  /** The length of a message's frame, bytes. Like the next two, it works for a slot too. */
  lengthOf(entry: MessageEntry): number {
    return this.#field(entry, LENGTH, SLOT_FRAME + FRAME_LENGTH);
  }

  /** The type word of a message's frame. */
  typeOf(entry: MessageEntry): number {
    return this.#field(entry, TYPE, SLOT_FRAME + FRAME_TYPE);
  }

  /** The target of a queued message. */
  targetOf(entry: MessageEntry): number {
    return this.#field(entry, OWNER, SLOT_FRAME + FRAME_TARGET);
  }

  /** The owner with which an outgoing message was stored. */
  ownerOf(ref: number): number {
    return this.#words[wordOf(ref) + OWNER];
  }

  /** A message's rank in the order of acceptance. */
  rankOf(entry: MessageEntry): number {
    if (!isOverflowed(entry)) return this.#custody.rankOf(entry);
    return this.#doubles[stampOf(entry) + RANK_F64];
  }

  /** Addresses a queued message to another agent. */
  retarget(ref: number, target: number): void {
    this.#words[wordOf(ref) + OWNER] = target;
  }

  /** Sets {@link FrameFlag} bits of a message. */
  addFlags(ref: number, flags: number): void {
    this.#words[wordOf(ref) + TYPE] |= flags << 16;
  }

  /** Ends a queued or outgoing message with the commit of `cycle`. */
  end(ref: number, cycle: number): void {
    const stamp = this.#doubles[stampOf(ref)];
    if (Math.floor(stamp / 8) === cycle) {
      // No successor would see it.
      this.#release(ref);
      return;
    }
    const state = stamp % 8 === SlotState.QUEUED ? SlotState.DONE : SlotState.GONE;
    this.#doubles[stampOf(ref)] = cycle * 8 + state;
    this.#ended.push(ref);
  }

  /** Frees the messages that ended in the cycle that has just been committed. */
  onCommitted(): void {
    while (this.#ended.length > 0) this.#release(this.#ended.pop() as number);
  }

  /** See {@link OverflowSpace.trim}. A failure only leaves the file longer. */
  trim(): void {
    try {
      this.#space.trim();
    } catch {
      // Its space is reused.
    }
  }

  /** Takes over a dead thread's overflow as of its last committed cycle, and merges it with what custody has. */
  recover(committedCycle: number, inCustody: SurvivingMessages): SurvivingMessages {
    const found = this.survey(committedCycle, inCustody);
    const isKept = new Uint8Array(this.#words.length / RECORD_WORDS);
    const keep = (entries: readonly MessageEntry[], state: number): void => {
      for (const ref of entries) {
        if (!isOverflowed(ref)) continue;
        const at = wordOf(ref);
        const length = this.#words[at + LENGTH];
        isKept[FIRST_REF - ref] = 1;
        this.#doubles[stampOf(ref)] = state;
        this.#space.adopt(
          this.#words[at + POSITION] * OVERFLOW_UNIT_BYTES,
          SLOT_HEADER_BYTES + length,
        );
        this.#account(1, length);
        this.#custody.nextRank = this.rankOf(ref) + 1;
      }
    };
    this.#account(0, 0);
    keep(found.messages, SlotState.QUEUED);
    keep(found.outgoing, SlotState.OUTGOING);
    this.#fresh = isKept.length;
    for (let record = isKept.length - 1; record >= 0; record--)
      if (isKept[record] === 0) this.#freeRecord(record);
    return found;
  }

  /** Read-only version of {@link recover}, for any thread while the owner is paused between two cycles. */
  survey(committedCycle: number, inCustody: SurvivingMessages): SurvivingMessages {
    this.#viewIndex();
    if (this.#words.length === 0) return inCustody;
    const ranks = new Set(
      [...inCustody.messages, ...inCustody.outgoing].map((slot) => this.rankOf(slot)),
    );
    const listOf = (slots: readonly MessageEntry[], state: number): MessageEntry[] => {
      const isListed = (ref: number): boolean =>
        survivingState(this.#doubles[stampOf(ref)], committedCycle) === state &&
        !ranks.has(this.rankOf(ref));
      // Counted first, and sorted only if necessary: either would copy a long backlog several times.
      let count = slots.length;
      for (let ref = FIRST_REF; wordOf(ref) < this.#words.length; ref--) if (isListed(ref)) count++;
      const list = new Array<MessageEntry>(count);
      let length = 0;
      let nextSlot = 0;
      for (let ref = FIRST_REF; wordOf(ref) < this.#words.length; ref--) {
        if (!isListed(ref)) continue;
        while (nextSlot < slots.length && byRank(slots[nextSlot], ref) < 0)
          list[length++] = slots[nextSlot++];
        list[length++] = ref;
      }
      while (nextSlot < slots.length) list[length++] = slots[nextSlot++];
      const isSorted = list.every((entry, at) => at === 0 || byRank(list[at - 1], entry) <= 0);
      return isSorted ? list : list.sort(byRank);
    };
    const byRank = (a: number, b: number): number => this.rankOf(a) - this.rankOf(b);
    return {
      messages: listOf(inCustody.messages, SlotState.QUEUED),
      outgoing: listOf(inCustody.outgoing, SlotState.OUTGOING),
    };
  }

  #field(entry: MessageEntry, inRecord: number, inSlot: number): number {
    if (isOverflowed(entry)) return this.#words[wordOf(entry) + inRecord];
    return this.#custody.words[entry + inSlot];
  }

  #release(ref: number): void {
    const at = wordOf(ref);
    this.#space.free(this.#words[at + POSITION] * OVERFLOW_UNIT_BYTES);
    this.#account(-1, -this.#words[at + LENGTH]);
    this.#freeRecord(FIRST_REF - ref);
  }

  #freeRecord(record: number): void {
    this.#doubles[record * RECORD_DOUBLES + STAMP_F64] = SlotState.FREE;
    this.#words[record * RECORD_WORDS + POSITION] = this.#free;
    this.#free = record;
  }

  #account(messages: number, bytes: number): void {
    this.#count += messages;
    this.#bytes += bytes;
    this.#parts.gauge.setUsage(this.#parts.thread, this.#bytes, this.#count);
  }

  /** Throws RangeError when the index is full. */
  #growTo(records: number): void {
    if (records * RECORD_WORDS <= this.#words.length) return;
    const bytes = Math.ceil(records / GROWTH) * GROWTH * OVERFLOW_RECORD_BYTES;
    if (this.#index.byteLength < bytes) this.#index.grow(bytes);
    this.#viewIndex();
  }

  #viewIndex(): void {
    const { byteLength } = this.#index;
    this.#words = new Int32Array(this.#index, 0, byteLength / 4);
    this.#doubles = new Float64Array(this.#index, 0, byteLength / 8);
  }

  #scratchMemory(): FrameMemory {
    this.#scratch ??= entryMemory(new ArrayBuffer(CUSTODY_CHUNK_BYTES));
    return this.#scratch;
  }
}

function wordOf(ref: number): number {
  return (FIRST_REF - ref) * RECORD_WORDS;
}

function stampOf(ref: number): number {
  return (FIRST_REF - ref) * RECORD_DOUBLES + STAMP_F64;
}
