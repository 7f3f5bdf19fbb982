import type { Checkpoints } from "../../actors/cell/checkpoints.ts";
import type { FlushHooks } from "../../actors/hooks.ts";
import type { ThreadContext } from "../../actors/thread/context.ts";
import { needsCopy } from "../../actors/thread/journal-memory.ts";
import { RECORD_SUBJECTS } from "../../base/coordination/topology/member-record.ts";
import { copyWords } from "../../mailbox/copy.ts";
import { FRAME_BYTES, FrameFlag, isMarkedTell } from "../../mailbox/frame.ts";
import * as Frame from "../../mailbox/frame-fields.ts";
import { type Header, writeHeader } from "../../mailbox/header.ts";
import {
  ENTRY_BYTES,
  ENTRY_DATA,
  ENTRY_ITEM_BYTES,
  EntryKind,
  entryMemory,
  FLUSH_BYTES,
  OF_MARKED,
  writeEntry,
  writeFlush,
  writeState,
} from "../../mailbox/journal-entry.ts";
import {
  CUSTODY_CHUNK_BYTES,
  CUSTODY_MIN_SLOT_BYTES,
  SLOT_AUX,
  SLOT_FRAME,
  SlotState,
} from "../../mailbox/layout.ts";
import { FOR_JOURNAL, isOverflowed, type MessageEntry } from "../../mailbox/overflow-store.ts";
import { type FrameMemory, FULL, type Ring } from "../../mailbox/ring.ts";
import { EntryQueue } from "./entry-queue.ts";
import { BarrierWatch } from "./flush-barrier.ts";

const SLOT_SHIFT = Math.log2(CUSTODY_MIN_SLOT_BYTES / 4);

/** Maximum messages per DONE entry. */
const MAX_ENDS = 1024;

/** With this much of the ring unpublished, a flush lets the writer drop the tells that have ended, cells. */
const MAX_UNPUBLISHED_CELLS = 1024;

/** A complete flush leaves this much, for its own last entry and for what the next cycle must write in any case, cells. */
const END_CELLS = 16;

/** Whether an agent is in the list of changed states, and if so, whether the next flush still has to write its state. */
const UNLISTED = 0;
const CHANGED = 1;
const REMOVED = 2;

/** The collaborators of {@link WorkerFlush}. */
export interface WorkerFlushParts {
  readonly thread: ThreadContext;
  readonly checkpoints: Checkpoints;
  readonly ring: Ring;
  /** The rings of all threads, by thread. */
  readonly rings: readonly Ring[];
  /** The writer's shared status words. */
  readonly control: Int32Array;
  /** The origin of this worker's messages in the journal. */
  readonly origin: number;
  /** Whether an entry of this length leaves the ring's reserve to the turns that are ending. */
  readonly fits: (bytes: number) => boolean;
  /** Makes the next checkpoint take place. */
  readonly armCheckpoint: () => void;
}

/**
 * Makes what the journal has of a worker consistent. A worker's states and waiting messages agree between any two turns, so a
 * *flush* hands over both at once: the changed states, and the marked tells that still wait. Only a flush publishes the ring.
 * A tell that is handled between two flushes costs the journal nothing.
 *
 * A flush that does not fit continues in later cycles. Meanwhile the writer drains the rings but writes nothing, and stored
 * agents take no turns. Once a write is due, that applies on all workers: see `flush-barrier.ts`.
 *
 * A marked tell's `operation` is its origin once the journal has it, and 0 before.
 */
export class WorkerFlush implements FlushHooks {
  holdsTurns = false;
  /** True while the last flush waits for space in the ring. */
  isIncomplete = false;
  readonly barrier: BarrierWatch;
  readonly #parts: WorkerFlushParts;
  readonly #thread: ThreadContext;
  readonly #ring: Ring;
  readonly #queue: EntryQueue;
  /** The flags that a message gets in the journal. A takeover repeats the turns that its copy lacks, with their tells. */
  readonly #entryFlags: number;
  /** The agents whose state has changed since the last flush, each once. A Set would cost a twentieth of a turn. */
  readonly #changed: number[] = [];
  /** By row: UNLISTED, CHANGED or REMOVED. */
  readonly #stateOf: Uint8Array;
  /** The slots that have had a marked tell since the last flush, each once. */
  readonly #slots: number[] = [];
  readonly #isListed: Uint8Array;
  readonly #markedIn: Float64Array;
  /** A DONE entry in the making, and any entry on its way to the queue. */
  readonly #ends = entryMemory(new ArrayBuffer(ENTRY_BYTES + MAX_ENDS * ENTRY_ITEM_BYTES));
  readonly #scratch = entryMemory(new ArrayBuffer(CUSTODY_CHUNK_BYTES));
  #endCount = 0;
  /** Something has happened since the last complete flush. */
  #hasChanges = false;
  #isRequested = false;

  constructor(parts: WorkerFlushParts) {
    const { thread, ring, fits } = parts;
    const { custody, topology } = thread.view;
    this.#parts = parts;
    this.#thread = thread;
    this.#ring = ring;
    this.barrier = new BarrierWatch(thread, parts.control);
    this.#queue = new EntryQueue(thread, ring, fits);
    this.#entryFlags = FrameFlag.DURABLE | (thread.plan.hasNodes ? FrameFlag.PROVISIONAL : 0);
    this.#isListed = new Uint8Array((custody.words.length >> SLOT_SHIFT) + 1);
    this.#stateOf = new Uint8Array(topology.rows);
    this.#markedIn = thread.view.markedIn;
  }

  /** True while something waits for a flush. */
  get hasChanges(): boolean {
    return this.#hasChanges;
  }

  /** Call it before a cycle's turns. True if stored agents have had to wait, and no longer do. */
  pollBarrier(): boolean {
    const didHold = this.holdsTurns;
    this.barrier.poll();
    this.holdsTurns = this.isIncomplete || this.barrier.isBlocking;
    return didHold && !this.holdsTurns;
  }

  #noteChange(): void {
    if (this.#hasChanges) return;
    this.#hasChanges = true;
    this.#parts.armCheckpoint();
  }

  request(): void {
    this.#isRequested = true;
    this.#thread.touch();
  }

  mark(agent: number): void {
    this.#markedIn[agent] = this.#thread.counters.cycle;
    this.#noteChange();
  }

  isAheadOfDisk(agent: number): boolean {
    return this.#markedIn[agent] > this.#ring.syncedCycle;
  }

  inheritMark(agent: number, sender: number): void {
    const thread = this.#thread.view.placement[sender];
    if (thread > 0 && this.#markedIn[sender] > this.#parts.rings[thread].syncedCycle)
      this.mark(agent);
  }

  /** Adds an agent's newest snapshot to the next flush. */
  addState(agent: number): void {
    if (this.#stateOf[agent] === UNLISTED) this.#changed.push(agent);
    this.#stateOf[agent] = CHANGED;
    this.mark(agent);
  }

  /** Whether the next flush has an agent's snapshot. */
  hasState(agent: number): boolean {
    return this.#stateOf[agent] === CHANGED;
  }

  /** Takes an agent's snapshot out of the next flush, because the ring has it or it was deleted. */
  removeState(agent: number): void {
    if (this.hasState(agent)) this.#stateOf[agent] = REMOVED;
  }

  addIfWaiting(slot: number): void {
    if (this.#isListed[slot >> SLOT_SHIFT] === 1) return;
    this.#isListed[slot >> SLOT_SHIFT] = 1;
    this.#slots.push(slot);
    this.#noteChange();
  }

  addFrame(memory: FrameMemory, word: number): void {
    const { words, doubles } = memory;
    Frame.setOperation(doubles, word, this.#parts.origin);
    const type = Frame.type(words, word);
    Frame.addFlags(words, word, this.#entryFlags);
    this.#queue.add(memory, word);
    Frame.setType(words, word, type);
    this.#noteChange();
    this.request();
  }

  addPrepared(header: Header, from: Int32Array, at: number, length: number): void {
    const scratch = this.#scratch;
    header.operation = this.#parts.origin;
    writeHeader(scratch.words, scratch.doubles, 0, FRAME_BYTES + length, header);
    copyWords(from, at, scratch.words, Frame.data(0), (length + 3) >> 2);
    this.addFrame(scratch, 0);
  }

  addRecord(row: number, record: Uint8Array): void {
    const scratch = this.#scratch;
    const { length } = record;
    writeEntry(scratch.words, 0, ENTRY_BYTES, EntryKind.ENDED, row, 0);
    this.#queue.add(scratch, 0);
    writeEntry(
      scratch.words,
      0,
      ENTRY_BYTES + length,
      EntryKind.STATE,
      RECORD_SUBJECTS + row,
      length,
    );
    scratch.bytes.set(record, ENTRY_BYTES);
    this.#queue.add(scratch, 0);
    this.#noteChange();
    this.request();
  }

  lacks(slot: number): boolean {
    const { words, doubles } = this.#thread.view.custody;
    const at = slot + SLOT_FRAME;
    return isMarkedTell(Frame.type(words, at)) && Frame.operation(doubles, at) === 0;
  }

  addSlot(slot: number): void {
    if (!this.lacks(slot)) return;
    const { custody } = this.#thread.view;
    // First: a successor finds the origin also if this cycle does not commit, and must then take it back.
    custody.words[slot + SLOT_AUX] = this.#thread.counters.cycle | 0;
    this.addFrame(custody, slot + SLOT_FRAME);
  }

  /** Records the end of a marked tell that the journal has. */
  addEnd(origin: number, sequence: number): void {
    const at = (ENTRY_DATA >>> 1) + 2 * this.#endCount;
    this.#ends.doubles[at] = origin;
    this.#ends.doubles[at + 1] = sequence;
    if (++this.#endCount === MAX_ENDS) this.#writeEnds();
  }

  #writeEnds(): void {
    const length = ENTRY_BYTES + this.#endCount * ENTRY_ITEM_BYTES;
    writeEntry(this.#ends.words, 0, length, EntryKind.DONE, this.#endCount, OF_MARKED);
    this.#endCount = 0;
    this.#queue.add(this.#ends, 0);
    this.#noteChange();
  }

  /** See `actors/rehearsal/rehearsal.ts`. Returns the function that undoes the scene. */
  beginRehearsal(): () => void {
    const { claimed } = this.#ring;
    const endCount = this.#endCount;
    const changed = this.#changed.length;
    return () => {
      // The next flush would store the snapshot of a child that has such a row by then.
      for (const row of this.#changed.splice(changed)) this.#stateOf[row] = UNLISTED;
      this.#ring.cancelClaimsFrom(claimed);
      this.#endCount = endCount;
    };
  }

  /**
   * Continues a dead worker's flushes, from its messages in custody and its `outgoing` ones. Returns those of the latter that
   * are messages and not entries.
   */
  inherit(slots: readonly number[], outgoing: readonly MessageEntry[]): MessageEntry[] {
    const { view, counters } = this.#thread;
    const { custody, overflow } = view;
    for (const slot of slots) {
      if (!isMarkedTell(custody.typeOf(slot))) continue;
      if (custody.words[slot + SLOT_AUX] === (counters.cycle | 0))
        Frame.setOperation(custody.doubles, slot + SLOT_FRAME, 0);
      this.addIfWaiting(slot);
    }
    if (counters.committed === 0) return [...outgoing];
    for (let row = 0; row < view.topology.agents; row++)
      if (view.placement[row] === view.thread) this.#markedIn[row] = counters.cycle;
    this.#noteChange();
    this.request();
    const isEntry = (ref: MessageEntry): boolean =>
      isOverflowed(ref) && overflow.ownerOf(ref) === FOR_JOURNAL;
    for (const ref of outgoing.filter(isEntry)) this.#queue.adopt(ref);
    return outgoing.filter((ref) => !isEntry(ref));
  }

  /** Before the commit: flushes if the cycle `isUrgent` or needs it otherwise. Returns whether the ring is to be published. */
  prepare(cycle: number, isUrgent: boolean): boolean {
    const ring = this.#ring;
    if (this.#endCount > 0) this.#writeEnds();
    const isWanted = isUrgent || this.#isRequested || this.isIncomplete;
    const isDue = (this.#hasChanges || ring.dirty) && (isWanted || this.#isNeeded);
    const isComplete = isDue && this.#writeAll();
    // After the flush, whose entries make requests too.
    this.#isRequested = false;
    if (!isDue) return false;
    if (isComplete || !this.isIncomplete) {
      const word = ring.tryClaim(FLUSH_BYTES);
      if (word === FULL) throw new Error(`no room in the journal's ring: free=${ring.freeCells}`);
      writeFlush(ring, word, isComplete, cycle);
    }
    this.isIncomplete = !isComplete;
    this.holdsTurns = !isComplete || this.barrier.isBlocking;
    this.#hasChanges = !isComplete;
    return true;
  }

  /** Another worker's state may come to depend on any frame, and through main so may another node's. */
  get #isNeeded(): boolean {
    return (
      this.#thread.view.lanes.hasFrames(needsCopy(this.#parts.control)) ||
      this.#ring.unpublishedCells > MAX_UNPUBLISHED_CELLS ||
      !this.#queue.isEmpty
    );
  }

  /** False if something is left. */
  #writeAll(): boolean {
    return (
      this.#queue.writeWaiting() &&
      this.#writeWaitingTells() &&
      this.#writeStates() &&
      this.#ring.freeCells >= END_CELLS
    );
  }

  #writeWaitingTells(): boolean {
    const { custody } = this.#thread.view;
    const slots = this.#slots;
    for (; slots.length > 0; this.#isListed[(slots.pop() as number) >> SLOT_SHIFT] = 0) {
      const slot = slots[slots.length - 1];
      if (!custody.isSlot(slot) || custody.state(slot) !== SlotState.QUEUED || !this.lacks(slot))
        continue;
      if (!this.#parts.fits(Frame.length(custody.words, slot + SLOT_FRAME))) return false;
      this.addSlot(slot);
    }
    return this.#queue.isEmpty;
  }

  #writeStates(): boolean {
    const changed = this.#changed;
    let written = 0;
    for (; written < changed.length; written++) {
      const agent = changed[written];
      if (this.hasState(agent) && !this.#writeState(agent)) break;
      this.#stateOf[agent] = UNLISTED;
    }
    changed.copyWithin(0, written).length -= written;
    return changed.length === 0;
  }

  #writeState(agent: number): boolean {
    const { custody } = this.#thread.view;
    const slot = this.#parts.checkpoints.slotOf(agent);
    if (slot === 0) return true;
    const word = this.#queue.tryClaim(ENTRY_BYTES + custody.words[slot + SLOT_AUX]);
    if (word !== FULL) writeState(this.#ring, word, agent, custody, slot);
    return word !== FULL;
  }
}
