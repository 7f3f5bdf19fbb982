import type { Priority, TellOptions } from "../../api/actor/context.ts";
import { UndeliverableError } from "../../api/actor/errors.ts";
import {
  ACCEPTED,
  DROPPED,
  REJECTED,
  type Receipt,
  WaitingReceipt,
} from "../../api/actor/receipt.ts";
import { answerPriority, FRAME_BYTES, FrameFlag, FrameKind } from "../../mailbox/frame.ts";
import { copyHeader, emptyHeader, type Header, urgency } from "../../mailbox/header.ts";
import { CONTROL_RESUMED } from "../../mailbox/layout.ts";
import { addressIn } from "../../thread/addresses.ts";
import { framesPerCommit } from "../../thread/commit-size.ts";
import type { ThreadContext } from "../../thread/context.ts";
import type { TimerId, TimerTarget } from "../../thread/timer-wheel.ts";
import type { AgentCell } from "../cell.ts";
import type { CellTable } from "../cell-table.ts";
import type { Hooks } from "../hooks.ts";
import { BackpressureDeadlocks } from "./backpressure-deadlocks.ts";
import { CapacityCache } from "./capacity-cache.ts";
import { DeadLetterCode } from "./dead-letter-code.ts";
import { type DeferredLoad, DeferredSends } from "./deferred-sends.ts";
import { DeliveryMode, isDurable } from "./delivery-mode.ts";
import { DEFAULT_PRIORITY, FastSender } from "./fast-sender.ts";
import { FrameRouter } from "./frame-router.ts";
import { LoadShedder } from "./load-shedder.ts";
import { MAX_WAITING, MAX_WAITING_BYTES, SendBacklog, type WaitingSend } from "./send-backlog.ts";
import type { SendDeduplicator } from "./send-deduplicator.ts";
import { deadlineAfter, ttlPausesWhenFrozen } from "./send-options.ts";
import { traceSend } from "./send-trace.ts";
import type { Spans } from "./spans.ts";
import { isLastWord, StagedSends } from "./staged-sends.ts";
import type { TurnSends } from "./turn-sends.ts";
import type { WriteAhead } from "./write-ahead.ts";

/** The outcome of one attempt to send. */
type Sent = "sent" | "full" | "no-room" | "dropped" | "rejected";

/** Limit on a thread's waiting answers, bytes. Beyond it, an answer is replaced by a refusal. */
const MAX_ANSWER_BYTES = 64 * 1024 * 1024;
const NO_ROOM_TO_ANSWER =
  "its answer was dropped: too many answers are queued for the asker's thread";

/** A backlog of up to this many sends is retried in every cycle. */
const RETRY_EACH_CYCLE = 64;
/** Sends since the last commit from which on a handler's tells share one reading of the clock. */
const BURST = 8;

type OutboxHooks = Pick<
  Hooks,
  "asks" | "cycle" | "deadLetters" | "inbox" | "journal" | "supervisor" | "turns"
>;

/** The collaborators of {@link Outbox}. */
export interface OutboxParts {
  readonly thread: ThreadContext;
  readonly hooks: OutboxHooks;
  readonly cells: CellTable;
  readonly spans: Spans;
  readonly deduplicator: SendDeduplicator;
}

/**
 * Sends messages: each is encoded once, straight into the target's lane or, on the same thread, into custody. Nothing
 * is visible before the cycle's commit. A message that does not fit waits in an ordered, bounded backlog, and its turn
 * does not complete until it is sent: that is the backpressure.
 */
export class Outbox implements TimerTarget {
  /** Sends since the last commit. */
  unseen = 0;
  readonly #thread: ThreadContext;
  readonly #hooks: OutboxHooks;
  readonly #spans: Spans;
  readonly #backlog: SendBacklog;
  /**
   * Waiting answers, reports, incidents and requests. They have no receipt, so they are never refused; each results
   * from something that is itself bounded: an open ask, an operation's sector, a restart. They must not queue behind
   * messages, because a full mailbox may be waiting for that very answer.
   */
  readonly #posts: SendBacklog;
  readonly #deferred = new DeferredSends();
  #isFlushScheduled = false;
  readonly #room: CapacityCache;
  readonly #admission: LoadShedder;
  readonly #marks: DeliveryMode;
  readonly #fast: FastSender;
  readonly #frames: FrameRouter;
  readonly #staged: StagedSends;
  readonly #heldTurns: BackpressureDeadlocks;
  /** The asks in the backlog, by sequence number. */
  readonly #waitingAsks = new Map<number, WaitingSend>();
  readonly #header: Header = emptyHeader();
  #retryTimer: TimerId = 0;
  #held = false;
  /** Edge in the wait graph of the ask being sent. */
  #askEdge = -1;
  /** Flags of the message being sent, besides those of its payload. */
  #flags = 0;

  constructor({ thread, hooks, cells, spans, deduplicator }: OutboxParts) {
    this.#thread = thread;
    this.#hooks = hooks;
    this.#spans = spans;
    const { placement } = thread.view;
    this.#admission = new LoadShedder(thread, hooks, cells);
    this.#marks = new DeliveryMode(thread, hooks, deduplicator);
    this.#frames = new FrameRouter(thread, hooks);
    this.#staged = new StagedSends(thread, hooks);
    this.#heldTurns = new BackpressureDeadlocks(thread, hooks);
    this.#room = new CapacityCache(thread.plan.bounds, thread.view);
    const [shedder, room] = [this.#admission, this.#room];
    this.#fast = new FastSender({ thread, hooks, cells, spans, shedder, room });
    this.#backlog = new SendBacklog({
      maxMessages: MAX_WAITING,
      maxBytes: MAX_WAITING_BYTES,
      queueOf: ({ target, priority }) => target * 2 + urgency(priority),
    });
    this.#posts = new SendBacklog({
      maxMessages: Number.POSITIVE_INFINITY,
      maxBytes: MAX_ANSWER_BYTES,
      queueOf: ({ target, priority }) => placement[target] * 2 + urgency(priority),
    });
  }

  /** See {@link ActorContext.tell}. `cell` is the sender, if an agent of this thread. For `tag` see `#dispatch`. */
  tell(
    source: number,
    target: number,
    message: unknown,
    options: TellOptions | undefined,
    cell: AgentCell | undefined,
    tag?: number,
  ): Receipt {
    const cause = cell === undefined ? 0 : cell.slot;
    if (
      options !== undefined ||
      !this.#fast.send(FrameKind.TELL, source, target, message, cause, tag, 0, 0, 0)
    )
      return this.#tell(source, target, message, options, cell, tag);
    this.#countSent();
    return ACCEPTED;
  }

  #tell(
    source: number,
    target: number,
    message: unknown,
    options: TellOptions | undefined,
    cell: AgentCell | undefined,
    tag: number | undefined,
  ): Receipt {
    const deadlineMs = deadlineAfter(this.#thread.nowMs, options?.ttlMs);
    this.#marks.mark(options);
    return this.#dispatch(
      FrameKind.TELL,
      source,
      target,
      message,
      this.#admission.priorityOf(source, target, options?.priority ?? DEFAULT_PRIORITY),
      0,
      deadlineMs,
      cell,
      tag,
    );
  }

  /** Sends an ask whose id is open in the table; returns its sequence number. */
  ask(
    source: number,
    target: number,
    message: unknown,
    priority: Priority,
    id: number,
    deadlineMs: number,
    cell: AgentCell | undefined,
    edge: number,
    tag?: number,
  ): number {
    const sequence = this.#thread.sequence + 1;
    const cause = cell === undefined ? 0 : cell.slot;
    if (
      priority === DEFAULT_PRIORITY &&
      this.#fast.send(FrameKind.ASK, source, target, message, cause, tag, id, deadlineMs, edge + 1)
    ) {
      this.#countSent();
      return sequence;
    }
    this.#askEdge = edge;
    const receipt = this.#dispatch(
      FrameKind.ASK,
      source,
      target,
      message,
      this.#admission.priorityOf(source, target, priority),
      id,
      deadlineMs,
      cell,
      tag,
    );
    if (receipt === DROPPED || receipt === REJECTED) this.#refuseAsk(id, source, target);
    return sequence;
  }

  /** Sends a liveness probe through an agent's mailbox; the answer settles this thread's ask `id`. */
  probe(target: number, id: number, deadlineMs: number): void {
    const { orchestrator } = this.#thread.view.topology;
    this.#flags = FrameFlag.PROBE;
    try {
      this.ask(orchestrator, target, undefined, 3, id, deadlineMs, undefined, -1);
    } finally {
      this.#flags = 0;
    }
  }

  /** Expires an ask that is still in the backlog; false if it has already been sent. */
  expireAsk(sequence: number): boolean {
    const entry = this.#waitingAsks.get(sequence);
    if (entry !== undefined) entry.barred = DeadLetterCode.EXPIRED;
    return entry !== undefined;
  }

  #refuseAsk(id: number, source: number, target: number): void {
    const { view } = this.#thread;
    const { asks } = this.#hooks;
    const why = this.#admission.refusalOf(source, target);
    asks.reject(id, new UndeliverableError(addressIn(view, target), why));
  }

  /** Sends an actor a {@link Signal}. */
  signal(source: number, target: number, signal: unknown, tag?: number): void {
    this.#dispatch(FrameKind.SIGNAL, source, target, signal, 3, 0, 0, undefined, tag);
  }

  /**
   * A message for a spawned child carries the `tag` of the child's ref, by default that of the row's present child. The
   * receiver checks it, because the row may be reused while the message is in transit.
   */
  #dispatch(
    kind: number,
    source: number,
    target: number,
    message: unknown,
    priority: Priority,
    operation: number,
    deadlineMs: number,
    cell: AgentCell | undefined,
    tag: number | undefined,
  ): Receipt {
    if (!this.#admission.takes(source, target, priority, this.#backlog.fill)) {
      // Or the next message would be durable or volatile in its place.
      this.#marks.take();
      return REJECTED;
    }
    const bare = this.#prepare(kind, source, target, message, priority, operation, deadlineMs);
    const { topology, registry } = this.#thread.view;
    if (target >= topology.spawnBase) this.#header.release = 1 + (tag ?? registry.childTag[target]);
    const receipt = this.#marks.unsendable(this.#header, bare, cell);
    if (receipt !== undefined) return receipt;
    const length = this.#spans.enclose(this.#header, bare, cell);
    const barred = this.#admission.bars(kind, source, target, priority);
    if (cell?.extras?.sends !== undefined && this.#defers(cell, cell.extras.sends))
      return this.#defer(length, cell, cell.extras.sends, barred);
    if (barred >= 0) return this.#drop(length, barred, cell);
    traceSend(this.#thread, source, target, cell?.slot ?? 0);
    const waits = this.#held || this.#backlog.holdsBack(this.#header);
    const isAhead = isDurable(this.#header) && this.#writeAhead !== undefined;
    const sent = waits
      ? "no-room"
      : isAhead
        ? (this.#overflow(this.#header, length) ?? "full")
        : this.#offer(length);
    switch (sent) {
      case "sent": {
        // Before any commit: the record of the send must commit together with the message.
        const sentReceipt = this.#marks.receipt(this.#header);
        this.#countSent();
        return sentReceipt;
      }
      case "dropped":
        return this.#drop(length, DeadLetterCode.MAILBOX_FULL, cell);
      case "rejected":
        return REJECTED;
      default:
        return this.#wait(length, cell);
    }
  }

  #countSent(): void {
    const unseen = ++this.unseen;
    if (unseen < BURST) return;
    this.#thread.isClockShared = true;
    if (unseen >= framesPerCommit(this.#thread.trust)) this.#hooks.cycle.commitBetweenCycles();
  }

  /** Whether the prepared message has to wait for the outcome of its turn: see {@link DeferredSends}. */
  #defers(cell: AgentCell, turn: TurnSends): boolean {
    if (isDurable(this.#header)) return cell.behavior.snapshot !== undefined;
    return this.#deferred.holdsBack(turn, this.#header.target);
  }

  /**
   * Keeps the prepared message with its turn. Whether it is rejected or dropped is decided now, because the handler may
   * look at the receipt. A dead letter is deferred too: it could be replayed.
   */
  #defer(length: number, cell: AgentCell, turn: TurnSends, bar: number): Receipt {
    const header = { ...this.#header };
    if (bar < 0) traceSend(this.#thread, header.source, header.target, cell.slot);
    const waits = this.#held || this.#backlog.holdsBack(header);
    const ahead = this.#deferred.loadOf(header.target);
    const overflow =
      bar >= 0 ? "dropped" : waits ? "no-room" : this.#overflow(header, length, ahead);
    if (overflow === "rejected" || this.#deferred.isFull(length)) return REJECTED;
    if (overflow === "no-room" && this.#backlog.isFull(length)) return REJECTED;
    const code = bar >= 0 ? bar : DeadLetterCode.MAILBOX_FULL;
    if (overflow === "dropped" && !isDurable(header)) return this.#drop(length, code, cell);
    const receipt = overflow === "dropped" ? undefined : new WaitingReceipt();
    const entry: WaitingSend = {
      header,
      bytes: this.#thread.codec.bytes.slice(0, length),
      length,
      receipt,
      cell: cell.self === header.target ? undefined : cell,
      sender: cell,
      slot: 0,
      isAdmitted: overflow === undefined,
    };
    this.#marks.waits(entry);
    if (overflow === "dropped") entry.barred = code;
    if (header.kind === FrameKind.ASK) this.#waitingAsks.set(header.sequence, entry);
    this.#deferred.add(turn, entry);
    this.#fast.isOpen = false;
    this.#scheduleFlush();
    return receipt ?? DROPPED;
  }

  /**
   * A handler that awaits may be waiting for what it has sent. By the time the microtask queue is empty, a throw that
   * followed the send has reached its turn, through however many async functions.
   */
  #scheduleFlush(): void {
    const { afterMicrotasks } = this.#thread.ports;
    if (afterMicrotasks === undefined) this.retrySoon();
    if (afterMicrotasks === undefined || this.#isFlushScheduled) return;
    this.#isFlushScheduled = true;
    afterMicrotasks(() => {
      this.#isFlushScheduled = false;
      if (this.#deferred.length === 0) return;
      this.#flushSuspended();
      this.#thread.nudge();
    });
  }

  #flushSuspended(): void {
    for (const turn of this.#deferred.turns) if (!turn.isSettled) this.flush(turn);
  }

  /** Sends what a turn has deferred. Messages that do not fit wait like any other send. */
  flush(turn: TurnSends): void {
    if (this.#deferred.length > 0) for (const entry of this.#deferred.take(turn)) this.#send(entry);
  }

  #send(entry: WaitingSend): void {
    if (entry.sender !== undefined) entry.sender.sendsLoose++;
    if (!this.#held && !this.#backlog.holdsBack(entry.header) && this.#retryOne(entry)) {
      this.#release(entry);
      this.#thread.touch();
      return;
    }
    entry.isAdmitted = false;
    this.#backlog.push(entry);
    if (entry.cell !== undefined) entry.cell.sendsWaiting++;
    this.retrySoon();
  }

  /** Drops the durable sends of the agent's open turn that have not left: the turn is rolled back. */
  dropDurable(cell: AgentCell): void {
    const turn = cell.extras?.sends;
    if (turn === undefined) return;
    const isDropped = (entry: WaitingSend): boolean => entry.turn === turn && entry.slot === 0;
    for (const entry of cell.sendsLoose > 0 ? this.#backlog.remove(isDropped) : []) {
      this.#release(entry);
      if (entry.cell !== undefined) this.#heldTurns.withdraw(entry.cell, entry.header.target);
      entry.receipt?.settle("dropped");
    }
    for (const entry of this.#deferred.take(turn)) {
      if (isDropped(entry)) entry.receipt?.settle("dropped");
      else this.#send(entry);
    }
  }

  /** Dead-letters the prepared message. A durable one may first have to wait for space in the journal. */
  #drop(length: number, code: number, cell: AgentCell | undefined): Receipt {
    const { deadLetters, journal } = this.#hooks;
    // A replay that meets the same obstacle: the stored letter stays, and there must not be two.
    if (this.#writeAhead?.replacing !== undefined) return DROPPED;
    if (isDurable(this.#header) && journal?.hasRoomForDead(length) === false)
      return this.#wait(length, cell, code);
    deadLetters.deadLetterUnsent(this.#header, length, code);
    this.#marks.deadLettered(this.#header);
    return DROPPED;
  }

  /** Fills the header and the codec's scratch buffer; returns the payload's length. */
  #prepare(
    kind: number,
    source: number,
    target: number,
    message: unknown,
    priority: number,
    operation: number,
    deadlineMs: number,
    isOwn = false,
  ): number {
    const header = this.#header;
    header.kind = kind;
    header.priority = priority;
    header.target = target;
    header.source = source;
    header.operation = operation;
    header.sequence = ++this.#thread.sequence;
    header.createdMs = this.#thread.nowMs;
    header.deadlineMs = deadlineMs;
    header.hash = kind === FrameKind.ASK ? this.#askEdge + 1 : 0;
    const mark = this.#marks.take();
    const length = this.#frames.encode(header, message, mark === FrameFlag.DURABLE, isOwn);
    header.flags |= this.#flags;
    if (mark !== 0) this.#marks.stamp(header, mark);
    return length;
  }

  /** Tries to place the prepared message: checks the mailbox limits first, then the space in the lane or custody. */
  #offer(length: number, isStaged = false): Sent {
    return (
      this.#overflow(this.#header, length) ?? (this.#place(length, isStaged) ? "sent" : "full")
    );
  }

  /** Applies the overflow policy if the mailbox is full; undefined if the message may be sent. */
  #overflow(
    { kind, priority, target }: Header,
    length: number,
    ahead?: Readonly<DeferredLoad>,
  ): Sent | undefined {
    if (kind === FrameKind.SIGNAL || priority >= 3) return undefined;
    const { plan, nowMs } = this.#thread;
    const bytes = FRAME_BYTES + length;
    if (
      ahead === undefined
        ? this.#room.has(target, bytes, nowMs | 0)
        : this.#room.hasBehind(target, bytes, ahead)
    )
      return undefined;
    const policy = plan.bounds.overflow[priority];
    if (policy === "reject") return "rejected";
    if (policy === "drop-newest") return "dropped";
    return policy === "block" ? "no-room" : undefined;
  }

  /** Writes the prepared frame to its lane or custody; false if full. A staged frame is already journaled. */
  #place(length: number, isStaged = false): boolean {
    if (isStaged || !isDurable(this.#header)) return this.#frames.place(this.#header, length);
    return this.#marks.place(this.#header, length, () => this.#frames.place(this.#header, length));
  }

  /** Places or queues a frame that is exempt from mailbox limits (answers, incidents, control). */
  #post(length: number): void {
    if (!this.#tryPost(length)) this.#postLater(length);
  }

  #tryPost(length: number): boolean {
    return !this.#posts.holdsBack(this.#header) && this.#place(length);
  }

  #postLater(length: number): void {
    const { bytes } = this.#thread.codec;
    this.retrySoon();
    const entry = this.#posts.add(this.#header, bytes, length, undefined, undefined);
    if (isLastWord(this.#header.kind)) this.#staged.keep(entry);
  }

  #wait(length: number, cell: AgentCell | undefined, barred?: number): Receipt {
    const receipt = new WaitingReceipt();
    // Never block a turn on the agent's own mailbox, which can only drain once that turn ends.
    const held = cell?.self === this.#header.target ? undefined : cell;
    if (this.#backlog.isFull(length)) return REJECTED;
    const { codec } = this.#thread;
    const entry = this.#backlog.add(this.#header, codec.bytes, length, receipt, held, cell);
    this.#marks.waits(entry);
    if (entry.header.kind === FrameKind.ASK) this.#waitingAsks.set(entry.header.sequence, entry);
    if (barred !== undefined) entry.barred = barred;
    else if (isDurable(entry.header) && this.#writeAhead?.add(entry) === true)
      this.#handOver(entry);
    if (held !== undefined) held.sendsWaiting++;
    if (cell !== undefined) cell.sendsLoose++;
    this.retrySoon();
    return receipt;
  }

  get #writeAhead(): WriteAhead | undefined {
    return this.#hooks.journal?.writeAhead;
  }

  /** Hands a durable message from outside to the journal if its mailbox has capacity; false if it has to wait. */
  #handOver(entry: WaitingSend): boolean {
    if (this.#held || this.#overflow(entry.header, entry.length) !== undefined) return false;
    return this.#writeAhead?.write(entry) === true;
  }

  /** Mailboxes do not signal free capacity, so the backlog is polled, by default after 1 ms. */
  retrySoon(afterMs = 1): void {
    this.#reviewFastPath();
    if (this.#retryTimer !== 0 || this.#held) return;
    this.#retryTimer = this.#thread.wheel.schedule(this.#thread.nowMs + afterMs, this, 0);
  }

  /** A long backlog takes over 1 ms to scan, so back off to leave time for the turns that free capacity. */
  onTimer(): void {
    const { clock } = this.#thread.ports;
    const beganMs = clock.nowMs();
    this.#retry();
    this.#retryTimer = 0;
    if (this.waiting > 0) this.retrySoon(1 + 2 * (clock.nowMs() - beganMs));
  }

  /** Retries the backlog as part of a cycle; a long one is left to the timer. Returns how many were sent. */
  retry(): number {
    const fast = this.#fast;
    if (fast.sent > 0) this.#admission.countAdmitted(fast.sent);
    fast.sent = 0;
    this.#reviewFastPath();
    const { waiting } = this;
    if (waiting === 0) return 0;
    const isDue = this.#held || this.#writeAhead?.hasUpdates === true;
    if (waiting > RETRY_EACH_CYCLE && !isDue) return 0;
    this.#retry();
    return waiting - this.waiting;
  }

  /** Call whenever a message may have begun to wait.  */
  #reviewFastPath(): void {
    this.#fast.isOpen = !this.#held && this.#backlog.length === 0 && this.#deferred.length === 0;
  }

  #retry(): void {
    if (this.#thread.ports.afterMicrotasks === undefined) this.#flushSuspended();
    this.#posts.retry((entry) => {
      this.#takeUp(entry);
      if (!this.#place(entry.length)) return false;
      this.#staged.release(entry);
      return true;
    });
    const { view } = this.#thread;
    const { deadLetters } = this.#hooks;
    const writeAhead = this.#writeAhead;
    if (deadLetters.waiting > 0) deadLetters.retry();
    if (writeAhead !== undefined) writeAhead.hasUpdates = false;
    if (this.#held) return;
    // Targets with a message that could not be handed to the journal: later ones must not get there first.
    const stalled = new Set<number>();
    this.#backlog.retry(
      (entry) => {
        if (!this.#retryOne(entry)) {
          if (entry.ahead === "unwritten") stalled.add(entry.header.target);
          return false;
        }
        this.#release(entry);
        if (entry.cell !== undefined) this.#heldTurns.release(entry.cell, entry.header.target);
        view.control[CONTROL_RESUMED] = (entry.cell?.self ?? -1) + 1;
        return true;
      },
      (entry) => {
        this.#heldTurns.note(entry);
        const { target } = entry.header;
        // So that one batch of the journal takes many messages for one agent.
        if (entry.ahead === "unwritten" && (stalled.has(target) || !this.#handOver(entry)))
          stalled.add(target);
      },
    );
    // First, because the turns that end now may send.
    this.#reviewFastPath();
    this.#heldTurns.end();
  }

  /** Retries a waiting message; true if it has left the backlog, whatever the outcome. */
  #retryOne(entry: WaitingSend): boolean {
    const { header, ahead, length } = entry;
    if (ahead === "writing" || ahead === "rejected") return ahead === "rejected";
    this.#takeUp(entry);
    if (ahead === "written") {
      if (!this.#place(length, true)) return false;
      this.#marks.settle(entry, "sent");
      return true;
    }
    // It was never sent, and its sender knows.
    if (this.#marks.refuse(entry)) return true;
    if (entry.barred !== undefined) return this.#dropWaiting(entry, entry.barred);
    if (header.deadlineMs !== 0 && header.deadlineMs <= this.#thread.nowMs)
      return this.#dropWaiting(entry, DeadLetterCode.EXPIRED);
    const state = ahead === undefined ? this.#offerAgain(entry) : this.#overflow(header, length);
    if (state === undefined) this.#writeAhead?.write(entry);
    if (state === undefined || state === "full" || state === "no-room") return false;
    if (state !== "dropped") this.#marks.settle(entry, state);
    else if (!this.#dropWaiting(entry, DeadLetterCode.MAILBOX_FULL)) return false;
    if (state !== "sent" && header.kind === FrameKind.ASK)
      this.#refuseAsk(header.operation, header.source, header.target);
    return true;
  }

  /** Dead-letters a waiting message after `#takeUp`; false if the journal has no space for it yet. */
  #dropWaiting(entry: WaitingSend, code: number): boolean {
    const { deadLetters, journal } = this.#hooks;
    const { header, length, slot, replaces } = entry;
    if (replaces === undefined) {
      if (isDurable(header) && journal?.hasRoomForDead(slot === 0 ? length : 0) === false)
        return false;
      deadLetters.deadLetterUnsent(this.#header, length, code, slot !== 0);
    }
    this.#marks.settle(entry, "dropped");
    return true;
  }

  #release(entry: WaitingSend): void {
    if (entry.header.kind === FrameKind.ASK) this.#waitingAsks.delete(entry.header.sequence);
    if (entry.ahead !== undefined) this.#writeAhead?.release(entry);
    this.#staged.release(entry);
  }

  /** Retries a send. It may exceed the mailbox limit if its target is in a cycle of agents blocked on each other. */
  #offerAgain(entry: WaitingSend): Sent {
    const { header, sender, length, slot } = entry;
    if (entry.isAdmitted === true) return this.#place(length) ? "sent" : "full";
    const isStaged = slot !== 0;
    const sent = this.#offer(length, isStaged);
    if (sent !== "no-room" || sender === undefined) return sent;
    this.#heldTurns.note(entry);
    if (!this.#heldTurns.isRing(sender.self, header.target)) return sent;
    return this.#place(length, isStaged) ? "sent" : "full";
  }

  /** Makes a waiting send the prepared one again. */
  #takeUp(entry: WaitingSend): void {
    copyHeader(entry.header, this.#header);
    this.#thread.codec.adopt(entry.bytes, entry.length);
  }

  /**
   * Sends the answer to an ask from another thread. `priority` includes the trinary state, `flag` says why there is no
   * answer, and `beganMs` is the start of the turn if the asker wants it, else 0.
   */
  sendAnswer(
    agent: number,
    asker: number,
    id: number,
    value: unknown,
    priority: number,
    flag: number,
    beganMs = 0,
  ): void {
    const length = this.#prepare(FrameKind.ANSWER, agent, asker, value, priority, id, beganMs);
    this.#header.flags |= flag;
    if (this.#tryPost(length)) return;
    if (!this.#posts.isFull(length)) {
      this.#postLater(length);
      return;
    }
    // Refuse immediately: that is better than unbounded memory, or an answer that never comes.
    const none = answerPriority(priority & 3, 0);
    const refusal = this.#prepare(FrameKind.ANSWER, agent, asker, NO_ROOM_TO_ANSWER, none, id, 0);
    this.#header.flags |= FrameFlag.REFUSED;
    this.#postLater(refusal);
  }

  /**
   * Like {@link sendAnswer}, once the open cycle is on disk. The answer waits in custody, so that a replacement worker
   * sends it: the turn will not be repeated.
   */
  sendAnswerOnDisk(
    agent: number,
    asker: number,
    id: number,
    value: unknown,
    priority: number,
    flag: number,
    beganMs: number,
  ): void {
    const length = this.#prepare(FrameKind.ANSWER, agent, asker, value, priority, id, beganMs);
    this.#header.flags |= flag;
    const entry = waitingPost(this.#header, this.#thread.codec.bytes.slice(0, length), 0);
    this.#staged.keep(entry);
    this.#postOnDisk(entry);
  }

  #postOnDisk(entry: WaitingSend): void {
    this.#hooks.journal?.onDisk(() => {
      this.#takeUp(entry);
      if (this.#tryPost(entry.length)) {
        this.#staged.release(entry);
        return;
      }
      this.#posts.push(entry);
      this.retrySoon();
    });
  }

  /** Reports incidents to main. They wait in the backlog if the lane is full. */
  incidents(incidents: readonly unknown[]): void {
    const main = this.#thread.view.topology.orchestrator;
    this.#post(this.#prepare(FrameKind.INCIDENT, main, main, incidents, 0, 0, 0, true));
  }

  /** Sends a control request (see `control-handler.ts`) to the thread of `target`, from main or from a local agent. */
  control(target: number, id: number, request: unknown, asker?: number): void {
    const source = asker ?? this.#thread.view.topology.orchestrator;
    this.#post(this.#prepare(FrameKind.CONTROL, source, target, request, 3, id, 0, true));
  }

  /** Answers a control request. */
  replyControl(target: number, asker: number, id: number, value: unknown): void {
    const priority = answerPriority(3, 1);
    this.#post(this.#prepare(FrameKind.ANSWER, target, asker, value, priority, id, 0, true));
  }

  /** Sends main an agent's answer to an operation. Throws if it cannot be encoded or is too long. */
  respond(agent: number, operation: number, trinary: number, value: unknown): void {
    const main = this.#thread.view.topology.orchestrator;
    const priority = answerPriority(1, trinary);
    const length = this.#prepare(FrameKind.RESPONSE, agent, main, value, priority, operation, 0);
    if (this.#tryPost(length)) return;
    // Dropped when the backlog is full, to bound memory; the sector's report still carries the outcome.
    if (!this.#posts.isFull(length)) this.#postLater(length);
  }

  /** Reports a CONFLICT turn to main. False if the backlog is full; throws as {@link respond} does. */
  conflict(agent: number, report: unknown): boolean {
    const main = this.#thread.view.topology.orchestrator;
    const length = this.#prepare(FrameKind.CONFLICT, agent, main, report, 1, 0, 0);
    if (this.#tryPost(length)) return true;
    // A flood of conflicts must leave three quarters of the backlog to answers.
    if (this.#posts.isFull(length + 0.75 * MAX_ANSWER_BYTES)) return false;
    this.#postLater(length);
    return true;
  }

  /** Sends main a payload of raw words, in order after this thread's earlier posts. */
  postWords(
    kind: number,
    source: number,
    operation: number,
    words: Int32Array,
    length: number,
  ): void {
    const { codec, view } = this.#thread;
    this.#prepare(kind, source, view.topology.orchestrator, undefined, 1, operation, 0);
    this.#header.flags = 0;
    this.#header.payload = length * 4;
    if (
      !this.#posts.holdsBack(this.#header) &&
      this.#frames.placeWords(this.#header, words, length)
    )
      return;
    codec.adopt(new Uint8Array(words.buffer, words.byteOffset, length * 4), length * 4);
    this.#postLater(length * 4);
  }

  /** Holds all further messages in the bounded backlog, because the mesh is frozen. */
  hold(): void {
    this.#held = true;
    this.#fast.isOpen = false;
  }

  /** Releases the held messages in order, with their deadlines extended by `stoodMs`. */
  letGo(stoodMs: number): void {
    this.#held = false;
    const outside = this.#thread.view.topology.orchestrator;
    for (const { header } of this.#backlog.entries) {
      if (header.deadlineMs !== 0 && ttlPausesWhenFrozen(header.kind, header.source, outside))
        header.deadlineMs += stoodMs;
    }
    if (this.waiting > 0) this.retrySoon();
  }

  get holdingBytes(): number {
    return this.#backlog.holdingBytes;
  }

  /** Sends that wait for capacity, or for the outcome of their turn. */
  get waiting(): number {
    const { deadLetters } = this.#hooks;
    return this.#backlog.length + this.#posts.length + this.#deferred.length + deadLetters.waiting;
  }

  /** At shutdown: dead-letters the messages that are still waiting. */
  abandon(): void {
    const { deadLetters } = this.#hooks;
    this.#backlog.retry((entry) => {
      const { ahead, slot, turn, replaces, length } = entry;
      const isAhead = ahead === "writing" || ahead === "written";
      const isRepeated = turn?.key !== undefined && !turn.isOver;
      this.#takeUp(entry);
      if (ahead !== "rejected" && replaces === undefined)
        deadLetters.deadLetterUnsent(
          this.#header,
          length,
          DeadLetterCode.MESH_STOPPING,
          isAhead || isRepeated || slot !== 0,
        );
      if (isAhead) this.#writeAhead?.leaveToNextStart(entry);
      else if (ahead !== "rejected") entry.receipt?.settle("dropped");
      this.#release(entry);
      return true;
    });
  }

  /** Saves an ending turn's waiting sends in custody; false if it cannot. See {@link StagedSends}. */
  stage(cell: AgentCell): boolean {
    return this.#staged.stage(this.#backlog.entries, cell);
  }

  /** On a replacement worker: requeues the waiting sends that completed turns had staged. */
  adopt(slots: readonly number[]): void {
    for (const slot of slots) {
      const { header, bytes } = this.#staged.adopt(slot);
      const backlog = isLastWord(header.kind) ? this.#posts : this.#backlog;
      // An answer may have been waiting for the disk.
      if (header.kind === FrameKind.ANSWER && this.#hooks.journal !== undefined)
        this.#postOnDisk(waitingPost(header, bytes, slot));
      else backlog.add(header, bytes, bytes.length, undefined, undefined, undefined, slot);
    }
    if (slots.length > 0) this.retrySoon();
  }

  /** The next sequence number of this thread's messages. */
  nextSequence(): number {
    return ++this.#thread.sequence;
  }
}

/** A frame that no receipt or agent waits for. */
function waitingPost(header: Header, bytes: Uint8Array, slot: number): WaitingSend {
  const { length } = bytes;
  return {
    header: { ...header },
    bytes,
    length,
    receipt: undefined,
    cell: undefined,
    sender: undefined,
    slot,
  };
}
