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
} from "../../actors/thread/journal-memory.ts";
import type { JournalPlan } from "../../actors/thread/memory.ts";
import { MeshStoppedError } from "../../base/api/actor/errors.ts";
import { type Receipt, WaitingReceipt } from "../../base/api/actor/receipt.ts";
import type { WordMemory } from "../../mailbox/copy.ts";
import { FrameFlag, isMarkedTell } from "../../mailbox/frame.ts";
import * as Frame from "../../mailbox/frame-fields.ts";
import type { Header } from "../../mailbox/header.ts";
import {
  type DeadMark,
  EntryKind,
  type MessageName,
  OF_MARKED,
  originOf,
} from "../../mailbox/journal-entry.ts";
import {
  JOURNAL_ERRNO,
  JOURNAL_HELD_F64,
  JOURNAL_SHOWN,
  JOURNAL_STATE,
  JOURNAL_UNSAVED,
  JournalState,
  SLOT_FRAME,
} from "../../mailbox/layout.ts";
import { FULL, type Ring } from "../../mailbox/ring.ts";
import type { PayloadCodec } from "../../mailbox/values/payload.ts";
import { AttemptFile } from "./attempt-file.ts";
import { CheckpointSchedule } from "./checkpoint-schedule.ts";
import { DeadLetterEntries } from "./dead-letter-entries.ts";
import { DiskWaiters, faultIn } from "./disk-waiters.ts";
import { EventEntries } from "./event-entries.ts";
import { RingEntries } from "./ring-entries.ts";
import { cellsOf, RingSpace } from "./ring-space.ts";
import { StateEntries } from "./state-entries.ts";
import { WorkerFlush } from "./worker-flush.ts";

/** Polling interval while a stop waits for the disk, ms. */
const POLL_MS = 1;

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
 *
 * `ring-space.ts` decides what fits, `ring-entries.ts` encodes it, and `disk-waiters.ts` keeps the callbacks of `onDisk`.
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
  readonly #space: RingSpace;
  readonly #entries: RingEntries;
  readonly #states: StateEntries;
  readonly #dead: DeadLetterEntries;
  readonly #waiters: DiskWaiters;
  /** Messages that ended without a completed turn; these may be written a cycle later. */
  #deadLettered: number[] = [];
  /** See {@link deadIn}; 0 for none. */
  #deadSlot = 0;
  /** Where the ring's entries ended when the last checkpoint asked for their write. */
  #checkpointEnd: number;
  /** The open cycle has a state or outcomes that must not wait for the checkpoint's flush. */
  #needsFlush = false;
  /** The cycle that is being committed publishes the ring. */
  #publishes = false;
  /** The last cycle has left its flush incomplete, so the writer waits for this thread. */
  #wasIncomplete = false;
  /** Agents whose turn waits for ring space; `#ending` has the turns whose end does. */
  readonly #held = new Set<number>();
  readonly #ending: (() => void)[] = [];
  /** Callbacks were added since the last poll. */
  #isFresh = false;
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
    this.#space = new RingSpace(this.#ring, this.#control, thread.plan.maxPayloadBytes);
    this.#entries = new RingEntries(this.#ring, this.#space);
    this.#states = new StateEntries(this.#ring, this.#space, view.custody);
    this.#dead = new DeadLetterEntries(this.#ring, this.#space);
    this.#waiters = new DiskWaiters(this.#ring, this.#control);
    this.origins = new OriginWaits(thread, this, this.#control);
    this.origin = originOf(plan.run, view.thread);
    this.writeAhead = view.thread === 0 ? new WriteAhead(thread, this) : undefined;
    this.#controlDoubles = journalDoubles(this.#control);
    this.#schedule = new CheckpointSchedule(thread, plan.checkpointMs, {
      flush: () => this.#checkpoint(),
      requestWrite: () => {
        this.#checkpointEnd = this.#ring.tail;
        this.#space.requestWrite();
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
            fits: (bytes) => this.#space.hasRoomForFlush(bytes),
            armCheckpoint: () => this.#schedule.arm(),
          });
    this.events = new EventEntries({
      tryWrite: (entry) => this.#entries.writeEvent(entry),
      writeEnds: (ends) => this.#space.writeItems(EntryKind.DONE, ends, 2, true, OF_MARKED),
      onDisk: (then, fail) => this.onDisk(then, fail),
      wake: () => {
        this.#schedule.arm();
        thread.touch();
        thread.nudge();
      },
    });
    if (plan.attemptFile !== undefined) this.attempts = new AttemptFile(thread, this, plan);
    this.#isRestored = plan.restored;
    this.#headSeen = this.#ring.head;
    this.#syncedSeen = this.#ring.synced;
    this.#checkpointEnd = this.#syncedSeen;
  }

  /** The error while the journal cannot be written; otherwise undefined. */
  get fault(): Error | undefined {
    return faultIn(this.#control);
  }

  /** Completes a dead predecessor's publication. Call it before recovering the lanes: see `crash-recovery.ts`. */
  recover(committedCycle: number): void {
    this.#ring.recoverProducer(committedCycle);
    this.#ring.recoverClaims(committedCycle);
    requestDrain(this.#control);
    this.#space.requestWrite();
  }

  get hasRoom(): boolean {
    return this.#space.hasRoom;
  }

  get isHalfFull(): boolean {
    return this.#space.isHalfFull;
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
    this.#space.isUrgent = true;
  }

  /** Journals the prepared message; false, with nothing written, if there is no space. */
  accept(header: Header, codec: PayloadCodec, length: number): boolean {
    return this.#entries.writeMessage(header, codec, length) !== FULL;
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
    const word = this.#entries.writeMessage(header, this.#thread.codec, length);
    if (word === FULL) return false;
    const entries = [word];
    if (replaces !== undefined) entries.push(this.#entries.writeReplayed(replaces));
    this.#waiters.addWithdrawable(then, fail, entries);
    this.#thread.touch();
    return true;
  }

  /** Journals a message from its frame at `at`; false if there is no space. */
  acceptAt(memory: WordMemory, at: number): boolean {
    return this.#entries.writeFrame(memory, at);
  }

  hasRoomFor(lengths: readonly number[]): boolean {
    return this.#space.hasRoomFor(lengths);
  }

  /** Reserves space for a SENT entry, which an open turn's accepted message may need: see `send-deduplicator.ts`. */
  expectSent(): void {
    this.#space.expectSent();
  }

  /** Records a send of the unfinished turn identified by `key` (origin, sequence). */
  sent(key: readonly [number, number], place: number, digest: number): void {
    this.#entries.writeSent(key, place, digest);
  }

  /** Ends a journaled message on this node only, because another node is responsible for it. */
  handOver({ origin, sequence }: MessageName): void {
    this.#space.addHandedOver(origin, sequence);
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
    this.#dead.add(mark, frame);
    this.#thread.touch();
  }

  /** Like {@link dead} for the message in a custody slot, which is finished next and must not be journaled as done. */
  deadIn(slot: number, mark: DeadMark): void {
    this.#deadSlot = slot;
    this.dead(mark);
  }

  /** True when {@link dead} would write a message with a payload of `length` bytes at once. */
  hasRoomForDead(length: number): boolean {
    return !this.#dead.isWaiting && this.hasRoomFor([length, 0]);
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
    this.#waiters.add(then, fail);
    this.#thread.touch();
  }

  /**
   * Makes {@link onDisk} in the open cycle wait also for what the other threads have published. False if there is no
   * space. Each batch is a consistent cut, so any entry of this cycle does that, even one that ends no message.
   */
  includeOtherThreads(): boolean {
    const ring = this.#ring;
    if (ring.dirty || this.#otherRings.every(({ tail, synced }) => tail === synced)) return true;
    return this.#commitIf(this.#entries.writeEmpty(EntryKind.DONE, 0));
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
    const sequence = Frame.sequence(doubles, at);
    if (!handled) this.#deadLettered.push(origin, sequence);
    else if (this.#hooks.gateway === undefined) this.#space.addHandled(origin, sequence);
    // Main runs no turns, so a message that is handled there was handed over to another node.
    else this.#space.addHandedOver(origin, sequence);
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
    return this.#commitIf(this.#entries.writeEmpty(EntryKind.BROUGHT, agent));
  }

  /** Records messages that the sector finished on another node (origin, sequence, …), removing those that fit. */
  recordFinishedElsewhere(agent: number, names: number[]): void {
    this.#space.writeItems(EntryKind.BROUGHT, names, 2, true, agent);
    this.#thread.touch();
  }

  /** How a journaled operation ended at an agent. */
  outcome(operation: number, agent: number, outcome: number): void {
    this.#space.addOutcome(operation, agent, outcome);
    this.#schedule.arm();
  }

  expectOutcomes(count: number): void {
    this.#space.expectOutcomes(count);
  }

  /**
   * An agent's state has been saved in `slot`. Unless the journal has that state already, it gets it at the next
   * checkpoint, or with `now` in this cycle if it fits.
   */
  saved(agent: number, slot: number, isChanged: boolean, now: boolean): void {
    const { flush } = this;
    if (flush === undefined || agent >= this.#thread.fixedRows) return;
    if (!isChanged && !(now && flush.hasState(agent))) return;
    this.#states.removeEnded(agent);
    // A run that stores its steps may stay open through any number of crashes.
    if (isChanged) this.attempts?.end(agent);
    this.#needsFlush ||= now;
    if (now && this.#states.write(agent, slot)) {
      flush.removeState(agent);
      flush.mark(agent);
    } else flush.addState(agent);
  }

  /** Records that an agent's state was deleted. */
  ended(agent: number): void {
    if (agent >= this.#thread.view.topology.agents) return;
    this.flush?.removeState(agent);
    this.#states.addEnded(agent);
    this.#thread.touch();
  }

  /** Journals the start of an operation; false if there is no space. */
  opened(operation: number, plan: Uint8Array): boolean {
    return this.#commitIf(this.#entries.writeOpened(operation, plan));
  }

  closed(operation: number): boolean {
    return this.#commitIf(this.#entries.writeClosed(operation));
  }

  /** Makes the open cycle commit if an entry `isWritten`, and returns that. */
  #commitIf(isWritten: boolean): boolean {
    if (isWritten) this.#thread.touch();
    return isWritten;
  }

  /** Before the commit: writes the cycle's completions, after the messages and states that it produced. */
  prepare(cycle: number): void {
    const ring = this.#ring;
    const isUrgent = this.#needsFlush || this.#space.hasOutcomes || this.#waiters.hasOpen;
    this.#needsFlush = false;
    this.#space.writeReserved();
    this.#space.writeItems(EntryKind.DONE, this.#deadLettered, 2, true);
    if (this.#dead.isWaiting) this.#dead.write();
    this.#states.writeEnded();
    if (this.events.isWaiting) this.events.write(this.#dead.isWaiting);
    if (this.events.isWaiting) ring.wantRoom();
    // Another node continues from the journal's copy.
    this.#space.isUrgent ||= isUrgent && this.#thread.plan.hasNodes === true;
    this.#publishes =
      (this.flush?.prepare(cycle, isUrgent || this.#space.isUrgent) ?? true) && ring.dirty;
    if (this.#publishes) ring.prepare(cycle);
    ring.keepClaims(cycle);
  }

  /** After the commit, before the lanes. */
  publish(): void {
    this.#states.endCycle();
    if (this.#waiters.hasOpen) {
      this.#waiters.commit();
      this.#isFresh = true;
      this.#space.isUrgent = true;
      this.#ring.wantRoom();
    }
    const ring = this.#ring;
    if (this.#publishes) {
      ring.publish();
      const isFilling = ring.freeCells < MIN_FREE_SHARE * cellsOf(ring.capacityBytes);
      if (this.flush === undefined) this.#space.isUrgent ||= isFilling;
      else if (this.#wasIncomplete || ((ring.tail - ring.head) | 0) > DRAIN_CELLS)
        requestDrain(this.#control);
    }
    this.#wasIncomplete = this.flush?.isIncomplete === true;
    if (this.#wasIncomplete) {
      this.#waitForRoom();
      requestDrain(this.#control);
    } else if (this.#held.size > 0 && this.#publishes) this.#isFresh = true;
    if (this.#space.isUrgent) this.#space.requestWrite();
    this.#space.isUrgent = false;
  }

  /** Checks the writer's progress; true if that settled any waiter. */
  poll(): boolean {
    if (this.flush?.pollBarrier() === true) this.#isFresh = true;
    if (this.#waiters.isUnlocked) this.#isFresh = true;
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
    let settled = this.#waiters.withdraw(fault);
    const hasEntries =
      this.#dead.isWaiting || this.#deadLettered.length > 0 || this.#space.hasOutcomes;
    if (this.#wasIncomplete || this.events.isWaiting || hasEntries) this.#thread.touch();
    settled += this.#waiters.settle(synced, fault);
    settled += this.#resumeWaiting();
    if (this.isWaiting) this.#ring.wantRoom();
    return settled > 0;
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
      !this.#waiters.isEmpty ||
      this.#dead.isWaiting ||
      this.#space.hasOutcomes ||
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
      this.#waiters.isUnlocked ||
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
    if (this.#wasIncomplete || this.#dead.isWaiting)
      Atomics.store(this.#control, JOURNAL_UNSAVED, 1);
  }

  /** Fails all waiters, because the writer has ended and nothing more will reach the disk. */
  abandon(): void {
    this.poll();
    const errno = Atomics.load(this.#control, JOURNAL_ERRNO);
    const error = errno === 0 ? new MeshStoppedError() : diskError(errno);
    this.#waiters.failAll(error);
    if (this.events.fill > 0) Atomics.store(this.#control, JOURNAL_UNSAVED, 1);
    this.events.abandon(error);
    this.#waiters.clear();
  }

  /** A checkpoint falls behind a slow disk, because stored agents would wait for a flush that the writer cannot take. */
  #checkpoint(): boolean {
    const isBehind = ((this.#checkpointEnd - this.#ring.synced) | 0) > 0;
    if (isBehind && this.flush?.hasChanges === true) return false;
    this.flush?.request();
    return true;
  }
}
