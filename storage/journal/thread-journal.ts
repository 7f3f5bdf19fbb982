import type { Checkpoints } from "../../actors/cell/checkpoints.ts";
import { OriginWaits } from "../../actors/cell/origin-waits.ts";
import type { Hooks, JournalHooks } from "../../actors/hooks.ts";
import type { SendDeduplicator } from "../../actors/sending/send-deduplicator.ts";
import { WriteAhead } from "../../actors/sending/write-ahead.ts";
import type { ThreadContext } from "../../actors/thread/context.ts";
import { diskError } from "../../actors/thread/journal-error.ts";
import {
  journalControl,
  journalDoubles,
  journalRing,
  requestDrain,
  requestWrite,
} from "../../actors/thread/journal-memory.ts";
import type { JournalPlan } from "../../actors/thread/memory.ts";
import {
  isRetryLockFree,
  RetryLock,
  releaseRetryLock,
  tryRetryLock,
} from "../../actors/thread/retry-lock.ts";
import { MeshStoppedError } from "../../base/api/actor/errors.ts";
import { type Receipt, WaitingReceipt } from "../../base/api/actor/receipt.ts";
import { copyBytes, type WordMemory } from "../../mailbox/copy.ts";
import { FRAME_BYTES, FrameFlag, isMarkedTell } from "../../mailbox/frame.ts";
import * as Frame from "../../mailbox/frame-fields.ts";
import { type Header, writeHeader } from "../../mailbox/header.ts";
import {
  DEAD_BYTES,
  type DeadMark,
  ENTRY_BYTES,
  ENTRY_DATA,
  ENTRY_ITEM_BYTES,
  EntryKind,
  entryRoom,
  fillItems,
  HANDED_OVER,
  type MessageName,
  OF_MARKED,
  OPENED_DATA,
  originOf,
  REPLAYED,
  SENT_BYTES,
  writeDead,
  writeEntry,
  writeSent,
  writeState,
} from "../../mailbox/journal-entry.ts";
import {
  JOURNAL_ERRNO,
  JOURNAL_HELD_F64,
  JOURNAL_SHOWN,
  JOURNAL_STATE,
  JOURNAL_UNSAVED,
  JournalState,
  SLOT_AUX,
  SLOT_FRAME,
} from "../../mailbox/layout.ts";
import { FULL, type Ring } from "../../mailbox/ring.ts";
import type { PayloadCodec } from "../../mailbox/values/payload.ts";
import { AttemptFile } from "./attempt-file.ts";
import { CheckpointSchedule } from "./checkpoint-schedule.ts";
import { EventEntries } from "./event-entries.ts";
import { WorkerFlush } from "./worker-flush.ts";

/** A callback for when the ring is on disk up to a position. */
interface Waiting {
  /** Position in the ring; set when its cycle is committed. */
  position: number;
  readonly then: () => void;
  /** Called if the journal is failing; without it, the wait continues until the journal recovers. */
  readonly fail: ((error: Error) => void) | undefined;
  /** First words of the ring entries that are withdrawn before `fail` is called. */
  readonly entries?: readonly number[];
}

/** Polling interval while a stop waits for the disk, ms. */
const POLL_MS = 1;
/** Maximum messages per DONE entry, and outcomes per OUTCOMES entry. */
const ITEMS_AN_ENTRY = 1024;
/** Cells that a SENT may take, padding included. */
const SENT_CELLS = 2;
/** Cells that are kept for the entry which says that a flush is incomplete. */
const FLUSH_CELLS = 1;

/** The part of a large ring that is used while the writer keeps up, bytes. */
const USUAL_RING_BYTES = 1024 * 1024;
/** With less of main's ring free, its entries do not wait for the checkpoint. */
const MIN_FREE_SHARE = 2 / 3;

/** With this much in a worker's ring, the writer drains it, cells. */
const DRAIN_CELLS = 2048;

type ThreadJournalHooks = Pick<Hooks, "cycle" | "gateway">;

/**
 * One thread's side of the journal. A cycle's durable effects (durable messages sent and ended, states, outcomes) are
 * written to the thread's ring and commit with the cycle. The ring is published after the commit and before the lanes,
 * so no agent can act on a message that the journal does not have. The writer thread reads the ring; `onDisk` reports
 * when entries are written.
 *
 * A worker publishes its ring only with a flush: see `worker-flush.ts`. States, outcomes and marked work wait for the next
 * checkpoint, at which all threads share one sync. Any other entry is durable work, and requests a write at once.
 */
export class ThreadJournal implements JournalHooks {
  /** The value of `operation` in this thread's durable messages. */
  readonly origin: number;
  /** Only main has one. */
  readonly writeAhead: WriteAhead | undefined;
  /** Only a worker has one. */
  readonly flush: WorkerFlush | undefined;
  readonly attempts: AttemptFile | undefined;
  readonly origins: OriginWaits;
  readonly events: EventEntries;
  readonly #thread: ThreadContext;
  readonly #hooks: ThreadJournalHooks;
  readonly #deduplicator: SendDeduplicator;
  readonly #ring: Ring;
  readonly #otherRings: readonly Ring[];
  readonly #control: Int32Array;
  readonly #controlDoubles: Float64Array;
  readonly #schedule: CheckpointSchedule;
  readonly #isRestored: boolean;
  /** Twice the cells of the largest state: padding may take as much again. */
  readonly #spareCells: number;
  /** Messages handled in the open cycle: origin, sequence, … */
  #handled: number[] = [];
  /** Messages that ended without a completed turn; these may be written a cycle later. */
  #deadLettered: number[] = [];
  /** Dead letters that wait for space in the ring, each with its frame if the journal does not have that yet. */
  readonly #dead: { readonly mark: DeadMark; readonly frame: Uint8Array | undefined }[] = [];
  /** See {@link deadIn}; 0 for none. */
  #deadSlot = 0;
  /** Messages that were handed over to another node in the open cycle. */
  #handedOver: number[] = [];
  /**
   * Operation, agent, outcome, … that are not in the ring yet. A turn runs only while all of them fit, so its outcome
   * commits with it. Those without a turn, such as a whole sector's at T, may have to wait for space. It begins as
   * an array of doubles, because a change of its kind would discard the optimized code of every turn.
   */
  #outcomes: number[] = [0.5].slice(1);
  /** Messages of open turns for which a SENT entry may follow in the open cycle. */
  #expected = 0;
  #expectedOutcomes = 0;
  /** By agent: the ring position of its STATE entry in the open cycle. */
  #states = new Map<number, number>();
  /** Where the ring's entries ended when the last checkpoint asked for their write. */
  #checkpointEnd: number;
  /** The open cycle has a state or outcomes that must not wait for the checkpoint's flush. */
  #needsFlush = false;
  /** The cycle that is being committed publishes the ring. */
  #publishes = false;
  /** The last cycle has left its flush incomplete, so the writer waits for this thread. */
  #wasIncomplete = false;
  /** The open cycle requests a write. */
  #isUrgent = false;
  /** Agents whose state was deleted. */
  #ended = new Set<number>();
  /** Agents whose turn waits for ring space; `#ending` has the turns whose end does. */
  readonly #held = new Set<number>();
  readonly #ending: (() => void)[] = [];
  /** Callbacks registered in the open cycle. */
  #open: Waiting[] = [];
  #waiting: Waiting[] = [];
  /** Callbacks were added since the last poll. */
  #isFresh = false;
  /** Entries must be withdrawn, but the writer held the retry lock at the last poll. */
  #isLockedOut = false;
  #headSeen: number;
  #syncedSeen: number;
  #stateSeen = JournalState.RUNNING as number;

  constructor(
    thread: ThreadContext,
    hooks: ThreadJournalHooks,
    deduplicator: SendDeduplicator,
    checkpoints: Checkpoints,
    plan: JournalPlan,
  ) {
    const { view } = thread;
    this.#thread = thread;
    this.#hooks = hooks;
    this.#deduplicator = deduplicator;
    this.#ring = journalRing(plan, view.thread);
    this.#otherRings = Array.from({ length: thread.plan.threads }, (_, other) =>
      journalRing(plan, other),
    ).toSpliced(view.thread, 1);
    this.#control = journalControl(plan);
    this.origins = new OriginWaits(thread, this, this.#control);
    this.origin = originOf(plan.run, view.thread);
    this.writeAhead = view.thread === 0 ? new WriteAhead(thread, this) : undefined;
    this.#controlDoubles = journalDoubles(this.#control);
    this.#schedule = new CheckpointSchedule(thread, plan.checkpointMs, {
      flush: () => this.#checkpoint(),
      requestWrite: () => {
        this.#checkpointEnd = this.#ring.tail;
        this.#requestWrite();
      },
    });
    this.flush =
      view.thread === 0
        ? undefined
        : new WorkerFlush({
            thread,
            checkpoints,
            ring: this.#ring,
            rings: this.#otherRings.toSpliced(view.thread, 0, this.#ring),
            control: this.#control,
            origin: this.origin,
            fits: (bytes) => this.#freeCells() >= this.#spareCells + 2 * cellsOf(bytes),
            armCheckpoint: () => this.#schedule.arm(),
          });
    this.events = new EventEntries({
      tryWrite: (entry) => this.#writeEvent(entry),
      writeEnds: (ends) => this.#writeItems(EntryKind.DONE, ends, 2, true, OF_MARKED),
      onDisk: (then, fail) => this.onDisk(then, fail),
      wake: () => {
        this.#schedule.arm();
        thread.touch();
        thread.nudge();
      },
    });
    if (plan.attemptFile !== undefined) this.attempts = new AttemptFile(thread, this, plan);
    this.#isRestored = plan.restored;
    this.#spareCells = 2 * cellsOf(ENTRY_BYTES + thread.plan.maxPayloadBytes);
    this.#headSeen = this.#ring.head;
    this.#syncedSeen = this.#ring.synced;
    this.#checkpointEnd = this.#syncedSeen;
  }

  /** The error while the journal cannot be written; otherwise undefined. */
  get fault(): Error | undefined {
    if (Atomics.load(this.#control, JOURNAL_STATE) !== JournalState.FAILING) return undefined;
    return diskError(Atomics.load(this.#control, JOURNAL_ERRNO));
  }

  /** Completes a dead predecessor's publication. Call it before recovering the lanes: see `crash-recovery.ts`. */
  recover(committedCycle: number): void {
    this.#ring.recoverProducer(committedCycle);
    this.#ring.recoverClaims(committedCycle);
    requestDrain(this.#control);
    this.#requestWrite();
  }

  /** True if the ring has space for the end of a durable turn, whatever the size of its state. */
  get hasRoom(): boolean {
    return this.#fits(this.#spareCells);
  }

  get isHalfFull(): boolean {
    return (
      2 * (this.#freeCells() - this.#spareCells) <
      cellsOf(this.#ring.capacityBytes) - this.#spareCells
    );
  }

  /** Requeues an agent once the ring has space, and no flush holds its turns. */
  hold(agent: number): void {
    this.#held.add(agent);
    this.#waitForRoom();
  }

  /** Calls `then` once the ring has space for the end of a turn. */
  whenRoom(then: () => void): void {
    this.#ending.push(then);
    this.#waitForRoom();
  }

  #waitForRoom(): void {
    this.#controlDoubles[JOURNAL_HELD_F64] = this.#thread.nowMs;
    this.#ring.wantRoom();
  }

  /** Sends this thread's states and outcomes to the disk after the open cycle, instead of with the next checkpoint. */
  writeNow(): void {
    this.#isUrgent = true;
  }

  #requestWrite(): void {
    if (this.#ring.tail !== this.#ring.synced) requestWrite(this.#control);
  }

  /** Claims space for an entry of durable work. Returns its first word, or FULL. */
  #claim(bytes: number): number {
    this.#isUrgent = true;
    return this.#ring.tryClaim(bytes);
  }

  /** Whether this many cells are free. If not, the caller will wait for the writer. */
  #fits(cells: number): boolean {
    if (this.#freeCells() >= cells) return true;
    this.#requestWrite();
    this.#isUrgent = true;
    return false;
  }

  /** Journals the prepared message; false, with nothing written, if there is no space. */
  accept(header: Header, codec: PayloadCodec, length: number): boolean {
    return this.#claimMessage(header, codec, length) !== FULL;
  }

  /** First word of the message's entry, or FULL. */
  #claimMessage(header: Header, codec: PayloadCodec, length: number): number {
    const bytes = FRAME_BYTES + length;
    // Write handovers first: this message may be one of them coming back.
    this.#writeHandedOver();
    if (!this.#fits(this.#spareCells + 2 * cellsOf(bytes) + SENT_CELLS)) return FULL;
    const word = this.#claim(bytes);
    if (word === FULL) return FULL;
    const { words, doubles } = this.#ring;
    writeHeader(words, doubles, word, bytes, header);
    if (length > 0) codec.copyTo(this.#ring, Frame.data(word), length);
    return word;
  }

  /**
   * Journals the prepared message, and the end of the dead letter that it `replaces`. Calls `then` when both are on
   * disk, or `fail` when the disk has refused them and they are withdrawn. False if there is no space.
   */
  acceptOrWithdraw(
    header: Header,
    length: number,
    replaces: MessageName | undefined,
    then: () => void,
    fail: (error: Error) => void,
  ): boolean {
    if (replaces !== undefined && !this.hasRoomFor([length, 0])) return false;
    const word = this.#claimMessage(header, this.#thread.codec, length);
    if (word === FULL) return false;
    const entries = [word];
    if (replaces !== undefined) {
      const done = this.#claim(ENTRY_BYTES + ENTRY_ITEM_BYTES);
      writeEntry(
        this.#ring.words,
        done,
        ENTRY_BYTES + ENTRY_ITEM_BYTES,
        EntryKind.DONE,
        1,
        REPLAYED,
      );
      this.#ring.doubles.set([replaces.origin, replaces.sequence], (done + ENTRY_DATA) >>> 1);
      entries.push(done);
    }
    this.#open.push({ position: 0, then, fail, entries });
    this.#thread.touch();
    return true;
  }

  /** Journals a message from its frame at `at`; false if there is no space. */
  acceptAt(memory: WordMemory, at: number): boolean {
    const length = Frame.length(memory.words, at);
    const word = this.#claim(length);
    if (word === FULL) return false;
    copyBytes(memory, at, this.#ring, word, length);
    return true;
  }

  /** True if messages with these payload lengths, bytes, would all be accepted. */
  hasRoomFor(lengths: readonly number[]): boolean {
    let cells = this.#spareCells;
    let longest = 0;
    for (const length of lengths) {
      cells += cellsOf(FRAME_BYTES + length) + SENT_CELLS;
      longest = Math.max(longest, length);
    }
    // The ring wraps at most once, and a later claim still allows for its own padding.
    const padding = Math.min(lengths.length, 2) * cellsOf(FRAME_BYTES + longest);
    return this.#fits(cells + padding);
  }

  /** Reserves space for a SENT entry, which an open turn's accepted message may need: see `send-deduplicator.ts`. */
  expectSent(): void {
    this.#expected++;
  }

  /** Records a send of the unfinished turn identified by `key` (origin, sequence). */
  sent(key: readonly [number, number], place: number, digest: number): void {
    const word = this.#claim(SENT_BYTES);
    if (word === FULL) throw new Error(`no room in the journal's ring: free=${this.#freeCells()}`);
    writeSent(this.#ring, word, key, place, digest);
  }

  /** Ends a journaled message on this node only, because another node is responsible for it. */
  handOver({ origin, sequence }: MessageName): void {
    this.#handedOver.push(origin, sequence);
    this.#thread.touch();
  }

  /** Ends a journaled message or dead letter without handling it. */
  end({ origin, sequence }: MessageName): void {
    this.#deadLettered.push(origin, sequence);
    this.#thread.touch();
  }

  /**
   * Journals a durable message as a dead letter; `frame` is the message if the journal does not have it yet. It is
   * written with the open cycle if there is space, and otherwise as soon as there is.
   */
  dead(mark: DeadMark, frame?: Uint8Array): void {
    if (this.#dead.push({ mark, frame }) === 1) this.#writeDead();
    this.#thread.touch();
  }

  /** Like {@link dead} for the message in a custody slot, which is finished next and must not be journaled as done. */
  deadIn(slot: number, mark: DeadMark): void {
    this.#deadSlot = slot;
    this.dead(mark);
  }

  /** True when {@link dead} would write a message with a payload of `length` bytes at once. */
  hasRoomForDead(length: number): boolean {
    return this.#dead.length === 0 && this.hasRoomFor([length, 0]);
  }

  #writeDead(): void {
    // Write handovers first: one of these letters may have come back from another node.
    this.#writeHandedOver();
    const ring = this.#ring;
    let written = 0;
    for (const { mark, frame } of this.#dead) {
      const length = frame === undefined ? 0 : Frame.length(new Int32Array(frame.buffer), 0);
      if (!this.hasRoomFor(frame === undefined ? [0] : [length - FRAME_BYTES, 0])) break;
      if (frame !== undefined) ring.bytes.set(frame.subarray(0, length), this.#claim(length) * 4);
      writeDead(ring, this.#claim(DEAD_BYTES), mark);
      written++;
    }
    this.#dead.splice(0, written);
    if (this.#dead.length > 0) ring.wantRoom();
  }

  #writeEvent(entry: Uint8Array): boolean {
    if (!this.hasRoomFor([entry.length - FRAME_BYTES])) return false;
    this.#ring.bytes.set(entry, 4 * this.#ring.tryClaim(entry.length));
    return true;
  }

  /** Retracts the most recently accepted message, because it could not be sent. */
  unaccept(): void {
    this.#ring.abort();
  }

  /**
   * A receipt, new or given, that settles when the latest accepted message is on disk. The message has been sent and
   * can no longer be rejected: while the disk fails, the receipt waits.
   */
  receipt(receipt: WaitingReceipt = new WaitingReceipt()): Receipt {
    this.onDisk(() => receipt.settle("accepted"));
    return receipt;
  }

  /** Calls `then` when everything that this thread journals by the end of the open cycle is on disk. */
  onDisk(then: () => void, fail?: (error: Error) => void): void {
    this.#open.push({ position: 0, then, fail });
    this.#thread.touch();
  }

  /**
   * Makes {@link onDisk} in the open cycle wait also for what the other threads have published. False if there is no
   * space. Each batch is a consistent cut, so any entry of this cycle does that, even one that ends no message.
   */
  includeOtherThreads(): boolean {
    const ring = this.#ring;
    if (ring.dirty || this.#otherRings.every(({ tail, synced }) => tail === synced)) return true;
    const word = this.hasRoomFor([0]) ? this.#claim(ENTRY_BYTES) : FULL;
    if (word === FULL) return false;
    writeEntry(ring.words, word, ENTRY_BYTES, EntryKind.DONE, 0, 0);
    this.#thread.touch();
    return true;
  }

  /** Records that a message in custody has ended; `handled` says that a turn handled it. */
  finished(slot: number, handled: boolean): void {
    this.#deduplicator.forget(slot);
    if (slot === this.#deadSlot) {
      this.#deadSlot = 0;
      return;
    }
    const { words, doubles } = this.#thread.view.custody;
    const at = slot + SLOT_FRAME;
    const origin = Frame.operation(doubles, at);
    if (isMarkedTell(Frame.type(words, at)) && origin !== 0)
      this.flush?.addEnd(origin, Frame.sequence(doubles, at));
    if (!Frame.has(words, at, FrameFlag.DURABLE)) return;
    // Main runs no turns, so a message that is handled there was handed over to another node.
    const done = this.#hooks.gateway === undefined ? this.#handled : this.#handedOver;
    const list = handled ? done : this.#deadLettered;
    list.push(origin, Frame.sequence(doubles, at));
  }

  noteShown(): void {
    this.flush?.request();
    Atomics.add(this.#control, JOURNAL_SHOWN, 1);
  }

  get shownCount(): number {
    return Atomics.load(this.#control, JOURNAL_SHOWN);
  }

  /** Voids the record of messages finished here for the sector that begins with `agent`; false if there is no space. */
  voided(agent: number): boolean {
    const word = this.hasRoomFor([0]) ? this.#claim(ENTRY_BYTES) : FULL;
    if (word === FULL) return false;
    writeEntry(this.#ring.words, word, ENTRY_BYTES, EntryKind.BROUGHT, 0, agent);
    this.#thread.touch();
    return true;
  }

  /** Records messages that the sector finished on another node (origin, sequence, …), removing those that fit. */
  recordFinishedElsewhere(agent: number, names: number[]): void {
    this.#writeItems(EntryKind.BROUGHT, names, 2, true, agent);
    this.#thread.touch();
  }

  /** How a journaled operation ended at an agent. */
  outcome(operation: number, agent: number, outcome: number): void {
    this.#outcomes.push(operation, agent, outcome);
    this.#schedule.arm();
  }

  expectOutcomes(count: number): void {
    this.#expectedOutcomes = count;
  }

  /**
   * An agent's state has been saved in `slot`. Unless the journal has that state already, it gets it at the next
   * checkpoint, or with `now` in this cycle if it fits.
   */
  saved(agent: number, slot: number, isChanged: boolean, now: boolean): void {
    const { flush } = this;
    if (flush === undefined || agent >= this.#thread.fixedRows) return;
    if (!isChanged && !(now && flush.hasState(agent))) return;
    if (this.#ended.size > 0) this.#ended.delete(agent);
    // A run that stores its steps may stay open through any number of crashes.
    if (isChanged) this.attempts?.end(agent);
    this.#needsFlush ||= now;
    if (now && this.#writeState(agent, slot)) {
      flush.removeState(agent);
      flush.mark(agent);
    } else flush.addState(agent);
  }

  /** Records that an agent's state was deleted. */
  ended(agent: number): void {
    if (agent >= this.#thread.view.topology.agents) return;
    this.flush?.removeState(agent);
    this.#ended.add(agent);
    this.#thread.touch();
  }

  /** Journals the start of an operation; false if there is no space. */
  opened(operation: number, plan: Uint8Array): boolean {
    const length = OPENED_DATA * 4 + plan.length;
    if (!this.#fits(this.#spareCells + 2 * cellsOf(length))) return false;
    const word = this.#claim(length);
    if (word === FULL) return false;
    const { words, doubles, bytes } = this.#ring;
    writeEntry(words, word, length, EntryKind.OPENED, plan.length, 0);
    doubles[(word + ENTRY_DATA) >>> 1] = operation;
    bytes.set(plan, (word + OPENED_DATA) * 4);
    this.#thread.touch();
    return true;
  }

  closed(operation: number): boolean {
    const word = this.#claim(OPENED_DATA * 4);
    if (word === FULL) return false;
    const { words, doubles } = this.#ring;
    writeEntry(words, word, OPENED_DATA * 4, EntryKind.CLOSED, 0, 0);
    doubles[(word + ENTRY_DATA) >>> 1] = operation;
    this.#thread.touch();
    return true;
  }

  /** Before the commit: writes the cycle's completions, after the messages and states that it produced. */
  prepare(cycle: number): void {
    const ring = this.#ring;
    const isUrgent = this.#needsFlush || this.#outcomes.length > 0 || this.#open.length > 0;
    this.#needsFlush = false;
    this.#expected = 0;
    this.#writeItems(EntryKind.DONE, this.#handled, 2, false);
    this.#writeHandedOver();
    this.#writeItems(EntryKind.OUTCOMES, this.#outcomes, 3, false);
    if (this.#outcomes.length > 0) this.#ring.wantRoom();
    this.#writeItems(EntryKind.DONE, this.#deadLettered, 2, true);
    if (this.#dead.length > 0) this.#writeDead();
    if (this.#ended.size > 0) this.#writeEnded();
    if (this.events.isWaiting) this.events.write(this.#dead.length > 0);
    if (this.events.isWaiting) ring.wantRoom();
    // Another node continues from the journal's copy.
    this.#isUrgent ||= isUrgent && this.#thread.plan.hasNodes === true;
    this.#publishes =
      (this.flush?.prepare(cycle, isUrgent || this.#isUrgent) ?? true) && ring.dirty;
    if (this.#publishes) ring.prepare(cycle);
    ring.keepClaims(cycle);
  }

  #writeEnded(): void {
    const ended = this.#ended;
    this.#ended = new Set();
    for (const agent of ended) {
      const word = this.hasRoom ? this.#claim(ENTRY_BYTES) : FULL;
      if (word === FULL) this.#ended.add(agent);
      else writeEntry(this.#ring.words, word, ENTRY_BYTES, EntryKind.ENDED, agent, 0);
    }
  }

  #writeHandedOver(): void {
    this.#writeItems(EntryKind.DONE, this.#handedOver, 2, false, HANDED_OVER);
  }

  /** After the commit, before the lanes. */
  publish(): void {
    // Not cleared: V8 links a Map's old table to its new one, so every table would reach the old generation.
    if (this.#states.size > 0) this.#states = new Map();
    if (this.#open.length > 0) {
      const position = this.#ring.claimed;
      for (const each of this.#open) {
        each.position = position;
        this.#waiting.push(each);
      }
      this.#open = [];
      this.#isFresh = true;
      this.#isUrgent = true;
      this.#ring.wantRoom();
    }
    const ring = this.#ring;
    if (this.#publishes) {
      ring.publish();
      const isFilling = ring.freeCells < MIN_FREE_SHARE * cellsOf(ring.capacityBytes);
      if (this.flush === undefined) this.#isUrgent ||= isFilling;
      else if (this.#wasIncomplete || ((ring.tail - ring.head) | 0) > DRAIN_CELLS)
        requestDrain(this.#control);
    }
    this.#wasIncomplete = this.flush?.isIncomplete === true;
    if (this.#wasIncomplete) {
      this.#waitForRoom();
      requestDrain(this.#control);
    } else if (this.#held.size > 0 && this.#publishes) this.#isFresh = true;
    if (this.#isUrgent) this.#requestWrite();
    this.#isUrgent = false;
  }

  /** Checks the writer's progress; true if that settled any waiter. */
  poll(): boolean {
    if (this.flush?.pollBarrier() === true) this.#isFresh = true;
    if (this.#isLockedOut && isRetryLockFree(this.#control)) this.#isFresh = true;
    const state = Atomics.load(this.#control, JOURNAL_STATE);
    const { head, synced } = this.#ring;
    const hasMoved = head !== this.#headSeen || synced !== this.#syncedSeen;
    if (!hasMoved && state === this.#stateSeen && !this.#isFresh) return false;
    this.#isFresh = false;
    this.#ring.rewindAfter(USUAL_RING_BYTES);
    this.#headSeen = head;
    this.#syncedSeen = synced;
    this.#stateSeen = state;
    const { fault } = this;
    let settled = fault === undefined ? 0 : this.#withdraw(fault);
    if (fault === undefined) this.#isLockedOut = false;
    const lists = [this.#dead, this.#deadLettered, this.#outcomes];
    if (this.#wasIncomplete || this.events.isWaiting || lists.some(({ length }) => length > 0))
      this.#thread.touch();
    const kept: Waiting[] = [];
    const waiting = this.#waiting;
    this.#waiting = [];
    for (const each of waiting) {
      if (((each.position - synced) | 0) <= 0) each.then();
      else if (fault !== undefined && each.fail !== undefined && each.entries === undefined)
        each.fail(fault);
      else {
        kept.push(each);
        continue;
      }
      settled++;
    }
    this.#waiting = kept.concat(this.#waiting);
    settled += this.#resumeWaiting();
    if (this.isWaiting) this.#ring.wantRoom();
    return settled > 0;
  }

  /** Withdraws the entries that the disk has refused and notifies their senders; returns how many. */
  #withdraw(fault: Error): number {
    const isWanted = this.#waiting.some(({ entries }) => entries !== undefined);
    this.#isLockedOut = isWanted && !tryRetryLock(this.#control, RetryLock.MAIN);
    if (!isWanted || this.#isLockedOut) return 0;
    // The writer may have succeeded since the last poll. It cannot retry while the lock is held.
    const isFailing = this.fault !== undefined;
    const { synced, words } = this.#ring;
    const isRefused = ({ entries, position }: Waiting): boolean =>
      isFailing && entries !== undefined && ((position - synced) | 0) > 0;
    const refused = this.#waiting.filter(isRefused);
    for (const word of refused.flatMap(({ entries }) => entries ?? [])) {
      // An entry that ends no message. It keeps its length, so the journal recovers only when such a message would fit.
      const length = Frame.length(words, word);
      words.fill(0, word + ENTRY_DATA, word + entryRoom(length) / 4);
      writeEntry(words, word, length, EntryKind.DONE, 0, 0);
    }
    releaseRetryLock(this.#control, RetryLock.MAIN);
    this.#waiting = this.#waiting.filter((each) => !isRefused(each));
    for (const { fail } of refused) fail?.(fault);
    return refused.length;
  }

  /** Resumes the agents and turns that wait for ring space, if there is some; returns how many. */
  #resumeWaiting(): number {
    const count = this.#held.size + this.#ending.length;
    if (count === 0 || !this.hasRoom) return 0;
    for (const agent of this.flush?.holdsTurns === true ? [] : this.#held) {
      this.#thread.runQueue.push(agent);
      this.#held.delete(agent);
    }
    for (const then of this.#ending.splice(0)) then();
    return count;
  }

  /** True while anything waits for the disk. */
  get isWaiting(): boolean {
    return (
      this.#waiting.length > 0 ||
      this.#open.length > 0 ||
      this.#dead.length > 0 ||
      this.#outcomes.length > 0 ||
      this.events.isWaiting ||
      this.#wasIncomplete ||
      this.#held.size > 0 ||
      this.#ending.length > 0
    );
  }

  /** True when {@link poll} would find something. Otherwise the writer wakes this thread once it would. */
  get hasUpdates(): boolean {
    if (!this.isWaiting) return false;
    // The writer may have spent the last request on an earlier batch, which this thread had already seen.
    this.#ring.wantRoom();
    return (
      this.#isFresh ||
      this.flush?.barrier.hasFallen === true ||
      (this.#isLockedOut && isRetryLockFree(this.#control)) ||
      this.#ring.head !== this.#headSeen ||
      this.#ring.synced !== this.#syncedSeen ||
      Atomics.load(this.#control, JOURNAL_STATE) !== this.#stateSeen
    );
  }

  /** Marks a predecessor's states as changed, since they may be; states restored from the journal are not. */
  adopt(agents: Iterable<number>): void {
    if (this.#isRestored && this.#thread.counters.committed === 0) return;
    for (const agent of agents) this.saved(agent, 0, true, false);
  }

  /**
   * At shutdown: flushes, and waits for pending callbacks. What the disk does not take by then is
   * lost, and `mesh.stop()` rejects.
   */
  async flushAll(): Promise<void> {
    for (;;) {
      this.writeNow();
      this.#hooks.cycle.commitCycle();
      if (!this.isWaiting || this.fault !== undefined) break;
      await new Promise((resolve) => setTimeout(resolve, POLL_MS));
      this.poll();
    }
    if (this.#wasIncomplete || this.#dead.length > 0)
      Atomics.store(this.#control, JOURNAL_UNSAVED, 1);
  }

  /** Fails all waiters, because the writer has ended and nothing more will reach the disk. */
  abandon(): void {
    this.poll();
    const errno = Atomics.load(this.#control, JOURNAL_ERRNO);
    const error = errno === 0 ? new MeshStoppedError() : diskError(errno);
    for (const { fail } of this.#waiting.concat(this.#open)) fail?.(error);
    if (this.events.fill > 0) Atomics.store(this.#control, JOURNAL_UNSAVED, 1);
    this.events.abandon(error);
    this.#waiting = [];
    this.#open = [];
  }

  /** A checkpoint falls behind a slow disk, because stored agents would wait for a flush that the writer cannot take. */
  #checkpoint(): boolean {
    const isBehind = ((this.#checkpointEnd - this.#ring.synced) | 0) > 0;
    if (isBehind && this.flush?.hasChanges === true) return false;
    this.flush?.request();
    return true;
  }

  /** False if there is no space. */
  #writeState(agent: number, slot: number): boolean {
    const { custody } = this.#thread.view;
    const length = ENTRY_BYTES + custody.words[slot + SLOT_AUX];
    const ring = this.#ring;
    let word = this.#states.get(agent) ?? FULL;
    // Overwrite this cycle's earlier entry if it has the same size: only the last state counts.
    if (word === FULL || cellsOf(ring.words[word]) !== cellsOf(length)) {
      if (this.#freeCells() < 2 * cellsOf(length)) return false;
      word = ring.tryClaim(length);
      this.#states.set(agent, word);
    }
    writeState(ring, word, agent, custody, slot);
    return true;
  }

  /** Cells that are free when what the open cycle still has to write is written. */
  #freeCells(): number {
    const messages = (this.#handled.length + this.#handedOver.length) / 2;
    const items = messages + this.#outcomes.length / 3 + this.#expectedOutcomes;
    const ends = cellsOf(items * ENTRY_ITEM_BYTES) * 2 + 6 + FLUSH_CELLS;
    return this.#ring.freeCells - ends - this.#expected * SENT_CELLS;
  }

  /** Writes a list of items; with `mayWait`, those that do not fit stay in the list. */
  #writeItems(kind: number, list: number[], stride: number, mayWait: boolean, detail = 0): void {
    if (list.length === 0) return;
    let next = 0;
    let most = ITEMS_AN_ENTRY;
    while (next < list.length) {
      const count = Math.min(most, (list.length - next) / stride);
      const length = ENTRY_BYTES + count * ENTRY_ITEM_BYTES;
      if (mayWait && !this.#fits(this.#spareCells + 2 * cellsOf(length))) break;
      const endsEvents = kind === EntryKind.DONE && detail === OF_MARKED;
      const isDurable = kind !== EntryKind.OUTCOMES && !endsEvents;
      // Outcomes take what is left, apart from the cells that end a flush.
      const isTooLong = !isDurable && this.#ring.freeCells < 2 * cellsOf(length) + FLUSH_CELLS;
      const word = isTooLong ? FULL : isDurable ? this.#claim(length) : this.#ring.tryClaim(length);
      if (word === FULL) {
        if (mayWait) break;
        if (kind === EntryKind.OUTCOMES) {
          most = count >> 1;
          if (most > 0) continue;
          break;
        }
        throw new Error(
          `no room in the journal's ring: items=${count} free=${this.#ring.freeCells}`,
        );
      }
      writeEntry(this.#ring.words, word, length, kind, count, detail);
      fillItems(this.#ring, word, list, next, stride);
      next += count * stride;
    }
    list.splice(0, next);
  }
}

function cellsOf(length: number): number {
  return (entryRoom(length) + 63) >>> 6;
}
