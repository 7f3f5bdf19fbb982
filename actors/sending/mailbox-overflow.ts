import { thrownMessage } from "../../base/api/actor/error-details.ts";
import type { Custody } from "../../mailbox/custody.ts";
import { FrameFlag, FrameKind, frameFlags, frameKind, framePriority } from "../../mailbox/frame.ts";
import * as Frame from "../../mailbox/frame-fields.ts";
import { SLOT_FRAME } from "../../mailbox/layout.ts";
import type { MessageEntry, OverflowStore } from "../../mailbox/overflow-store.ts";
import { FULL } from "../../mailbox/ring.ts";
import type { Checkpoints } from "../cell/checkpoints.ts";
import type { Hooks } from "../hooks.ts";
import type { ThreadContext } from "../thread/context.ts";
import type { TimerTarget } from "../thread/timer-wheel.ts";
import { LARGE_BACKLOG } from "./capacity-cache.ts";
import { backlogOf, chargeProducer } from "./producer-pacing.ts";
import type { SendDeduplicator } from "./send-deduplicator.ts";

/** Share of the custody not used by states that waiting messages may fill. */
const WAITING_SHARE = 1 / 2;
/**
 * Shares for the messages of turns, by call depth. A turn keeps its slot while it awaits another agent, so that agent
 * gets space that its caller cannot take.
 */
const TURN_SHARES = Array.from({ length: 8 }, (_, depth) => 13 / 16 - 1 / 4 / 2 ** depth);
const DEEPEST = TURN_SHARES.length - 1;
/** A frame up to this size counts as one level deeper, so that large messages do not keep it out, bytes. */
const SMALL_FRAME_BYTES = 472;
/** How far taking messages from its overflow can offset an agent's later sends. */
const MAX_CREDIT = 4096;
/** Messages that one eviction moves. */
const EVICTIONS = 1024;
/** Pause after an eviction that found nothing, ms. */
const EVICTION_PAUSE_MS = 20;
/** Agents that resume per millisecond after waiting for custody. */
const RESUMES = 512;
/** Agents that wait for custody are stuck if none has got any for this time, ms. */
const STUCK_MS = 250;
/** Turns that hold this share of the used custody may be what those agents wait for. */
const STARVING_SHARE = 1 / 16;
/** How long the overflow counts as unusable after a failed write, and the interval at which its file is cut, ms. */
const FILE_RETRY_MS = 250;
/** A fault is logged at most this often, ms. */
const LOG_MS = 60_000;
const Timer = { RESUME: 0, TRIM: 1 } as const;

/**
 * Decides where a thread's waiting messages are stored. Custody is a cache: what exceeds a mailbox's limit or the
 * thread's share goes to the overflow, and returns just before its turn. So no message waits on a lane, and no agent's
 * backlog takes the space that another needs to run.
 */
export class MailboxOverflow implements TimerTarget {
  readonly #thread: ThreadContext;
  readonly #hooks: Pick<Hooks, "journal">;
  readonly #checkpoints: Checkpoints;
  readonly #deduplicator: SendDeduplicator;
  readonly #custody: Custody;
  readonly #store: OverflowStore;
  /** By call depth: the agents whose next message found no space in custody. */
  readonly #starved = TURN_SHARES.map(() => new Set<number>());
  readonly #isScheduled = [false, false];
  /** When an eviction last found nothing, and the rank of the next message then. */
  #nothingToEvict = { atMs: Number.NEGATIVE_INFINITY, rank: 0 };
  /** When a message last came back for its turn. */
  #loadedMs = Number.NEGATIVE_INFINITY;
  #failedMs = Number.NEGATIVE_INFINITY;
  #loggedMs = Number.NEGATIVE_INFINITY;

  constructor(
    thread: ThreadContext,
    hooks: Pick<Hooks, "journal">,
    checkpoints: Checkpoints,
    deduplicator: SendDeduplicator,
  ) {
    this.#hooks = hooks;
    this.#thread = thread;
    this.#checkpoints = checkpoints;
    this.#deduplicator = deduplicator;
    this.#custody = thread.view.custody;
    this.#store = thread.view.overflow;
  }

  /** False while the overflow's space is used up or its file cannot be written. Always false on main. */
  get isWritable(): boolean {
    return this.#store.hasRoom && !this.isFailing;
  }

  /** True for a while after the overflow's file could not be used. */
  get isFailing(): boolean {
    return this.#thread.nowMs - this.#failedMs <= FILE_RETRY_MS;
  }

  /**
   * Whether agents wait for space in custody that they may get only when some suspended turns end, whose frames have
   * `heldBytes`. While the backlog is large, those turns must not be hurried without that evidence, because they add to it.
   */
  isStarvedBy(heldBytes: number): boolean {
    if (!this.#isScheduled[Timer.RESUME]) return false;
    const { view, nowMs } = this.#thread;
    if (view.gauge.fill < LARGE_BACKLOG || nowMs - this.#loadedMs > STUCK_MS) return true;
    return heldBytes > this.#custody.usedBytes * STARVING_SHARE;
  }

  /** Whether a waiting message may keep its slot. */
  mayStay(slot: number): boolean {
    return this.#hasShareLeft(WAITING_SHARE) && !this.#custody.isInReserve(slot);
  }

  /** A slot for a message that arrives, which may be only on its way to the overflow; FULL if there is none. */
  allocate(frameBytes: number, isUrgent: boolean): number {
    const slot = this.#custody.allocate(frameBytes, isUrgent);
    if (slot !== FULL || !this.isWritable) return slot;
    const reserved = this.#custody.allocate(frameBytes, true);
    return reserved === FULL ? this.evictFor(frameBytes) : reserved;
  }

  /** Moves waiting messages to the overflow until a slot is free, and allocates it; FULL if none comes free. */
  evictFor(frameBytes: number): number {
    let slot = FULL;
    while (slot === FULL && this.#custody.nextRank !== this.#nothingToEvict.rank && this.#evict())
      slot = this.#custody.allocate(frameBytes, true);
    return slot;
  }

  /** Appends a message to its agent's mailbox, and moves it to the overflow if it has to. */
  enqueue(agent: number, slot: number, isOverLimit: boolean, isBusy: boolean): void {
    const { mailboxes, view } = this.#thread;
    const { words } = this.#custody;
    const type = Frame.type(words, slot + SLOT_FRAME);
    const bytes = Frame.length(words, slot + SLOT_FRAME);
    const source = Frame.source(words, slot + SLOT_FRAME);
    const priority = framePriority(type);
    const isNext = !isBusy && mailboxes.depth[agent] === 0;
    if (isNext) view.gauge.callDepths[agent] = 0;
    this.#noteCallDepth(agent, slot);
    const stays =
      priority === 3
        ? this.#hasShareLeft(TURN_SHARES[DEEPEST])
        : !isOverLimit &&
          !this.#custody.isInReserve(slot) &&
          this.#hasShareLeft(isNext ? TURN_SHARES[this.#depthOf(agent, bytes)] : WAITING_SHARE);
    mailboxes.push(agent, priority, stays ? slot : this.put(slot), bytes);
    if (isNext && !stays) view.gauge.setCrowdedOut(view.thread, agent);
    if (stays || (frameFlags(type) & FrameFlag.REDELIVERED) !== 0) return;
    chargeProducer(this.#thread, source, agent, backlogOf(this.#thread, agent));
  }

  /** Moves a message to the overflow and returns its reference, or the slot if that fails. */
  put(slot: number): MessageEntry {
    if (!this.isWritable) return slot;
    // The overflow has only those marked tells that the journal has too, also if the open cycle does not commit.
    if (this.#custody.isSentIn(slot, this.#thread.counters.cycle))
      this.#hooks.journal?.flush?.addSlot(slot);
    else if (this.#waitsForFlush(slot)) return slot;
    const entry = this.#store.put(slot);
    this.checkStore();
    return entry;
  }

  #waitsForFlush(slot: number): boolean {
    const flush = this.#hooks.journal?.flush;
    if (flush?.lacks(slot) !== true) return false;
    flush.request();
    return true;
  }

  /** Brings a message back for a turn of `agent`. If that gives FULL, the agent is queued again when there is space. */
  loadForTurn(agent: number, ref: number): number {
    const { gauge, thread } = this.#thread.view;
    const isUrgent = framePriority(this.#store.typeOf(ref)) === 3;
    const depth = isUrgent ? DEEPEST : this.#depthOf(agent, this.#store.lengthOf(ref));
    const slot = this.#hasRoomAt(depth) ? this.load(ref) : FULL;
    if (slot === FULL) {
      this.#starved[depth].add(agent);
      this.#schedule(Timer.RESUME, 1);
      return FULL;
    }
    this.#loadedMs = this.#thread.nowMs;
    if (gauge.crowdedOut(thread) === agent) gauge.setCrowdedOut(thread, -1);
    if (gauge.credits[agent] < MAX_CREDIT) Atomics.add(gauge.credits, agent, 1);
    return slot;
  }

  /** Brings a message back into custody and returns its slot; FULL, with nothing changed, if that fails. */
  load(ref: number): number {
    const bytes = this.#store.lengthOf(ref);
    let slot = this.#custody.allocate(bytes, false);
    if (slot === FULL) slot = this.evictFor(bytes);
    if (slot === FULL) slot = this.#custody.allocate(bytes, true);
    const isLoaded = slot !== FULL && this.#store.take(ref, slot);
    this.checkStore();
    return isLoaded ? slot : FULL;
  }

  /** Call after using the store directly: reports its fault, and arranges for its file to shrink. */
  checkStore(): void {
    const { fault, usesFile } = this.#store;
    if (usesFile) this.#schedule(Timer.TRIM, FILE_RETRY_MS);
    if (fault === undefined) return;
    const { nowMs, ports } = this.#thread;
    this.#store.fault = undefined;
    this.#failedMs = nowMs;
    if (nowMs - this.#loggedMs < LOG_MS) return;
    this.#loggedMs = nowMs;
    const text = "the overflow of full mailboxes cannot be used; their senders wait until it can";
    ports.log.error({ error: thrownMessage(fault, 500) }, text);
  }

  onTimer(timer: number): void {
    this.#isScheduled[timer] = false;
    if (timer === Timer.TRIM) {
      this.#store.trim();
      this.checkStore();
      return;
    }
    let resumes = RESUMES;
    for (let depth = DEEPEST; depth >= 0; depth--) {
      const agents = this.#starved[depth];
      for (const agent of agents.size > 0 && this.#hasRoomAt(depth) ? agents : []) {
        if (resumes-- <= 0) break;
        agents.delete(agent);
        this.#thread.runQueue.push(agent);
      }
      if (agents.size > 0) this.#schedule(Timer.RESUME, 1);
    }
  }

  #schedule(timer: number, delayMs: number): void {
    if (this.#isScheduled[timer]) return;
    this.#isScheduled[timer] = true;
    this.#thread.wheel.schedule(this.#thread.nowMs + delayMs, this, timer);
  }

  /** An agent that another one awaits is a level deeper than that one, for all the messages ahead of the ask too. */
  #noteCallDepth(agent: number, slot: number): void {
    const { gauge, topology } = this.#thread.view;
    const { words } = this.#custody;
    const source = Frame.source(words, slot + SLOT_FRAME);
    const isAsk = Frame.kind(words, slot + SLOT_FRAME) === FrameKind.ASK;
    if (!isAsk || source < 0 || source === topology.orchestrator) return;
    const depth = Math.min(DEEPEST, gauge.callDepths[source] + 1);
    gauge.callDepths[agent] = Math.max(gauge.callDepths[agent], depth);
  }

  #depthOf(agent: number, frameBytes: number): number {
    const { callDepths } = this.#thread.view.gauge;
    // Stored, so that the agents that it calls are deeper still.
    if (
      callDepths[agent] === 0 &&
      frameBytes <= SMALL_FRAME_BYTES &&
      !this.#hasShareLeft(TURN_SHARES[0])
    )
      callDepths[agent] = 1;
    return callDepths[agent];
  }

  #hasRoomAt(depth: number): boolean {
    if (this.#hasShareLeft(TURN_SHARES[depth])) return true;
    // Without the overflow, only turns can free what waiting messages have taken.
    if (!this.isWritable) return true;
    const isPaused = this.#thread.nowMs - this.#nothingToEvict.atMs < EVICTION_PAUSE_MS;
    return !isPaused && this.#evict() && this.#hasShareLeft(TURN_SHARES[depth]);
  }

  #hasShareLeft(share: number): boolean {
    return this.#custody.hasShareLeft(share, this.#checkpoints.words);
  }

  /** Moves some waiting messages to the overflow; false if there are none. */
  #evict(): boolean {
    const { mailboxes, nowMs } = this.#thread;
    if (!this.isWritable) return false;
    if (mailboxes.replaceSlots(EVICTIONS, (slot) => this.#evictOne(slot)) > 0) return true;
    this.#nothingToEvict = { atMs: nowMs, rank: this.#custody.nextRank };
    return false;
  }

  #evictOne(slot: number): MessageEntry {
    const { words } = this.#custody;
    const type = Frame.type(words, slot + SLOT_FRAME);
    const agent = Frame.target(words, slot + SLOT_FRAME);
    // Agents share an operation's slot, and recovery looks for the message of an open turn in custody.
    if (frameKind(type) === FrameKind.OPERATION) return slot;
    // An eviction must add nothing to the journal's ring, whose last entry a durable send may have to take back.
    if (this.#waitsForFlush(slot)) return slot;
    if (this.#deduplicator.mayBeOpen(type) && this.#deduplicator.isOpen(agent, slot)) return slot;
    this.#noteCallDepth(agent, slot);
    return this.put(slot);
  }
}
