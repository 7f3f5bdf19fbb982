import type { Priority, TellOptions } from "../../api/actor/context.ts";
import { UndeliverableError } from "../../api/actor/errors.ts";
import {
  ACCEPTED,
  DROPPED,
  REJECTED,
  type Receipt,
  WaitingReceipt,
} from "../../api/actor/receipt.ts";
import { isNamedRow } from "../../coordination/topology/topology.ts";
import { FRAME_BYTES, FrameFlag, FrameKind, ttlPausesWhenFrozen } from "../../mailbox/frame.ts";
import { copyHeader, emptyHeader, type Header, isMessage, urgency } from "../../mailbox/header.ts";
import { CONTROL_RESUMED } from "../../mailbox/layout.ts";
import { isOverflowed, type MessageEntry } from "../../mailbox/overflow-store.ts";
import { addressIn } from "../../thread/addresses.ts";
import { framesPerCommit } from "../../thread/commit-size.ts";
import type { ThreadContext } from "../../thread/context.ts";
import type { TimerId, TimerTarget } from "../../thread/timer-wheel.ts";
import type { AgentCell } from "../cell.ts";
import type { CellTable } from "../cell-table.ts";
import type { Hooks } from "../hooks.ts";
import { mailboxRowOf, NO_NAME, nameHashOf, queueRowOf } from "./call-targets.ts";
import { CapacityCache } from "./capacity-cache.ts";
import { DeadLetterCode } from "./dead-letter-code.ts";
import { type DeferredLoad, DeferredSends } from "./deferred-sends.ts";
import { DeliveryMode, isDurable } from "./delivery-mode.ts";
import { DEFAULT_PRIORITY, FastSender } from "./fast-sender.ts";
import { FrameRouter } from "./frame-router.ts";
import { LoadShedder } from "./load-shedder.ts";
import type { MailboxOverflow } from "./mailbox-overflow.ts";
import { OutgoingQueues } from "./outgoing-queues.ts";
import { PacedReceipts } from "./paced-receipts.ts";
import { pollDelayMs } from "./poll-delay.ts";
import { Posts } from "./posts.ts";
import {
  MAX_WAITING,
  MAX_WAITING_BYTES,
  type RetryOutcome,
  SendBacklog,
  type WaitingSend,
} from "./send-backlog.ts";
import type { SendDeduplicator } from "./send-deduplicator.ts";
import { deadlineAfter } from "./send-options.ts";
import { traceSend } from "./send-trace.ts";
import type { Spans } from "./spans.ts";
import type { TurnSends } from "./turn-sends.ts";
import type { WriteAhead } from "./write-ahead.ts";

/** The outcome of one attempt to send. */
type Sent = "sent" | "full" | "no-room" | "dropped" | "rejected";

/** A backlog of up to this many queues is retried in every cycle. */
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
  readonly overflow: MailboxOverflow;
}

/** The receipt of a message in the backlog. */
class BacklogReceipt extends WaitingReceipt {
  /** Undefined once the message has left the backlog. */
  entry: WaitingSend | undefined;
}

/**
 * Sends messages: each is encoded once, straight into the target's lane or, on the same thread, into custody. Nothing
 * is visible before the cycle's commit.
 *
 * An agent's message never waits for its target: a full mailbox or lane overflows, and only the receipt waits. It stays
 * in the backlog, with its turn, only while the journal has no space or the mesh is frozen. A message from outside also
 * waits there while its target's mailbox is full.
 */
export class Outbox implements TimerTarget {
  /** Sends since the last commit. */
  unseen = 0;
  readonly posts: Posts;
  readonly #thread: ThreadContext;
  readonly #hooks: OutboxHooks;
  readonly #spans: Spans;
  readonly #backlog: SendBacklog;
  readonly #deferred = new DeferredSends();
  #isFlushScheduled = false;
  readonly #capacityCache: CapacityCache;
  readonly #admission: LoadShedder;
  readonly #marks: DeliveryMode;
  readonly #fast: FastSender;
  readonly #frames: FrameRouter;
  readonly #outgoing: OutgoingQueues;
  readonly #receipts: PacedReceipts;
  readonly #isMain: boolean;
  /** Agents whose last waiting send has gone out in this retry, so that their turns can end. */
  readonly #unblocked: AgentCell[] = [];
  /** The asks in the backlog, by sequence number. */
  readonly #waitingAsks = new Map<number, WaitingSend>();
  readonly #header: Header = emptyHeader();
  #retryTimer: TimerId = 0;
  /** The retry is set for later than usual, because nothing has moved since `#progressMs`. */
  #isRetryDelayed = false;
  #progressMs = 0;
  #held = false;
  /** Edge in the wait graph of the ask being sent. */
  #askEdge = -1;
  /** Flags of the message being sent, besides those of its payload. */
  #flags = 0;
  /** For the message being sent: see `call-targets.ts`. */
  #nameHash = NO_NAME;
  /** The message being sent has found its target's mailbox full. */
  #isTargetFull = false;

  constructor({ thread, hooks, cells, spans, deduplicator, overflow }: OutboxParts) {
    this.#thread = thread;
    this.#hooks = hooks;
    this.#spans = spans;
    this.#isMain = thread.view.thread === 0;
    this.#admission = new LoadShedder(thread, hooks, cells);
    this.#marks = new DeliveryMode(thread, hooks, deduplicator);
    this.#frames = new FrameRouter(thread, hooks);
    this.#receipts = new PacedReceipts(thread, overflow);
    this.#capacityCache = new CapacityCache(thread.plan.bounds, thread.view);
    const [shedder, room] = [this.#admission, this.#capacityCache];
    this.#fast = new FastSender({ thread, hooks, cells, spans, shedder, room });
    this.#outgoing = new OutgoingQueues({ thread, hooks, frames: this.#frames, room, overflow });
    this.#backlog = new SendBacklog(MAX_WAITING, MAX_WAITING_BYTES);
    this.posts = new Posts(thread, hooks, this.#frames, () => this.retrySoon());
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

  /** Takes back a tell whose `receipt` is waiting, and rejects it. False if it is on its way, or on its way to the disk. */
  withdraw(receipt: Receipt): boolean {
    const entry = receipt instanceof BacklogReceipt ? receipt.entry : undefined;
    if (entry === undefined || (entry.ahead ?? "unwritten") !== "unwritten") return false;
    this.#backlog.remove(entry);
    this.#release(entry);
    entry.receipt?.settle("rejected");
    return true;
  }

  /**
   * Whether `source` sending these messages would add to an overflow that is full. A message for an idle agent does not,
   * nor do as many as the sender has taken from its own overflow.
   */
  exceedsOverflow(source: number, sends: readonly { target: number; message: unknown }[]): boolean {
    const { gauge, registry, topology } = this.#thread.view;
    if (gauge.fill < 1) return false;
    const queued = sends.filter(({ target, message }) => {
      const nameHash = nameHashOf(topology, target, message);
      if (this.#outgoing.has(queueRowOf(topology, target, nameHash), DEFAULT_PRIORITY)) return true;
      return registry.queueDepth[mailboxRowOf(this.#thread, target, nameHash, true)] > 0;
    });
    return queued.length > Math.max(0, gauge.credits[source]);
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
    const { topology, registry } = this.#thread.view;
    const nameHash = nameHashOf(topology, target, message);
    const fill = this.#fillFor(kind, source, target, message, queueOf(target, priority, nameHash));
    if (!this.#admission.takes(source, target, priority, fill)) {
      // Or the next message would be durable or volatile in its place.
      this.#marks.take();
      return REJECTED;
    }
    const bare = this.#prepare(kind, source, target, message, priority, operation, deadlineMs);
    this.#nameHash = nameHash;
    this.#isTargetFull = false;
    if (target >= topology.spawnBase) this.#header.release = 1 + (tag ?? registry.childTag[target]);
    const receipt = this.#marks.unsendable(this.#header, bare, cell);
    if (receipt !== undefined) return receipt;
    const length = this.#spans.enclose(this.#header, bare, cell);
    const barred = this.#admission.blockingCode(kind, source, target, priority);
    if (cell?.extras?.sends !== undefined && this.#defers(cell, cell.extras.sends))
      return this.#defer(length, cell, cell.extras.sends, barred);
    if (barred >= 0) return this.#drop(length, barred, cell);
    traceSend(this.#thread, source, target, cell?.slot ?? 0);
    const waits = this.#held || this.#backlog.holdsBack(this.#queue);
    const isAhead = isDurable(this.#header) && this.#writeAhead !== undefined;
    const sent = waits
      ? "full"
      : (this.#applyPolicy(length) ?? (!isAhead && this.#place(length) ? "sent" : "full"));
    switch (sent) {
      case "sent": {
        // Before any commit: the record of the send must commit together with the message.
        const sentReceipt = this.#paced(this.#marks.receipt(this.#header), cell);
        this.#countSent();
        return sentReceipt;
      }
      case "dropped":
        return this.#drop(length, DeadLetterCode.MAILBOX_FULL, cell);
      case "rejected":
        return REJECTED;
      default:
        return this.#wait(length, cell, sent === "no-room");
    }
  }

  /** How near a send is to a limit, 0 to 1, for the flood gate. */
  #fillFor(kind: number, source: number, target: number, message: unknown, queue: number): number {
    if (this.#isOfAction(kind, source)) return 0;
    if (this.#thread.view.gauge.fill >= 1 && this.exceedsOverflow(source, [{ target, message }]))
      return 1;
    return this.#backlog.fillFor(queue);
  }

  /** Whether a message belongs to an action that has committed. Its limits were checked before, and it must not be lost. */
  #isOfAction(kind: number, source: number): boolean {
    return (
      kind === FrameKind.TELL && !this.#isMain && isNamedRow(this.#thread.view.topology, source)
    );
  }

  /** The backlog's queue for the prepared message. */
  get #queue(): number {
    return queueOf(this.#header.target, this.#header.priority, this.#nameHash);
  }

  /** Makes the receipt of the prepared message wait while its target or its lane is behind. */
  #paced(receipt: Receipt, cell: AgentCell | undefined): Receipt {
    if (!this.#isTargetFull && this.#outgoing.length === 0) return receipt;
    const { kind, source, target, priority, payload } = this.#header;
    // An agent's own mailbox can drain only once its turn ends.
    if (cell === undefined || kind !== FrameKind.TELL || target === source) return receipt;
    const thread = this.#thread;
    const [nameHash, isTargetFull] = [this.#nameHash, this.#isTargetFull];
    const queueRow = queueRowOf(thread.view.topology, target, nameHash);
    if (!isTargetFull && !this.#outgoing.has(queueRow, priority)) return receipt;
    const rowIfBehind = (): number => {
      const row = mailboxRowOf(thread, target, nameHash);
      const isFull =
        isTargetFull && !this.#capacityCache.has(row, FRAME_BYTES + payload, thread.nowMs | 0);
      return isFull || this.#outgoing.has(queueRow, priority) ? row : -1;
    };
    return this.#receipts.pace(receipt, cell, { key: this.#queue, rowIfBehind });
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
    const header = this.#header;
    if (bar < 0) traceSend(this.#thread, header.source, header.target, cell.slot);
    const waits = this.#held || this.#backlog.holdsBack(this.#queue);
    const ahead = this.#nameHash === NO_NAME ? this.#deferred.loadOf(header.target) : undefined;
    const overflow = bar >= 0 ? "dropped" : waits ? "full" : this.#applyPolicy(length, ahead);
    const isFull =
      this.#deferred.isFull(length) || (waits && this.#backlog.isFull(this.#queue, length));
    if (overflow === "rejected" || (isFull && !this.#isOfAction(header.kind, header.source)))
      return REJECTED;
    const code = bar >= 0 ? bar : DeadLetterCode.MAILBOX_FULL;
    if (overflow === "dropped" && !isDurable(header)) return this.#drop(length, code, cell);
    const receipt = overflow === "dropped" ? undefined : new WaitingReceipt();
    const entry = this.#entryOf(length, this.#queue, receipt, cell);
    entry.isAdmitted = overflow === undefined;
    this.#marks.waits(entry);
    if (overflow === "dropped") entry.barred = code;
    if (header.kind === FrameKind.ASK) this.#waitingAsks.set(header.sequence, entry);
    this.#deferred.add(turn, entry);
    this.#fast.isOpen = false;
    this.#scheduleFlush();
    return receipt === undefined ? DROPPED : this.#paced(receipt, cell);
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
    if (entry.sender !== undefined) entry.sender.sendsWaiting++;
    if (!this.#held && !this.#backlog.holdsBack(entry.queue) && this.#retryOne(entry) === "done") {
      this.#release(entry);
      this.#thread.touch();
      return;
    }
    entry.isAdmitted = false;
    this.#backlog.push(entry);
    this.retrySoon();
  }

  /** Drops the durable sends of the agent's open turn that have not left: the turn is rolled back. */
  dropDurable(cell: AgentCell): void {
    const turn = cell.extras?.sends;
    if (turn === undefined) return;
    const isDropped = (entry: WaitingSend): boolean => entry.turn === turn;
    for (const entry of cell.sendsWaiting > 0 ? this.#backlog.entries.filter(isDropped) : []) {
      this.#backlog.remove(entry);
      this.#release(entry);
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
      return this.#wait(length, cell, false, code);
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
  ): number {
    const header = this.#header;
    this.#frames.address(header, kind, source, target, priority, operation, deadlineMs);
    if (kind === FrameKind.ASK) header.hash = this.#askEdge + 1;
    const mark = this.#marks.take();
    const length = this.#frames.encode(header, message, mark === FrameFlag.DURABLE);
    header.flags |= this.#flags;
    if (mark !== 0) this.#marks.stamp(header, mark);
    return length;
  }

  /** Applies the overflow policy if the prepared message's mailbox is full; undefined if it may be sent. */
  #applyPolicy(length: number, ahead?: Readonly<DeferredLoad>): Sent | undefined {
    const { kind, priority, source, target } = this.#header;
    if (kind === FrameKind.SIGNAL || priority >= 3) return undefined;
    const { plan, nowMs } = this.#thread;
    const row = mailboxRowOf(this.#thread, target, this.#nameHash);
    const bytes = FRAME_BYTES + length;
    if (
      ahead === undefined
        ? this.#capacityCache.has(row, bytes, nowMs | 0)
        : this.#capacityCache.hasBehind(row, bytes, ahead)
    )
      return undefined;
    // The calls that wait for a row in a sector are in no agent's mailbox, so no policy drops them.
    const policy =
      this.#nameHash !== NO_NAME && row === target ? "block" : plan.bounds.overflow[priority];
    if (policy === "reject") return this.#isOfAction(kind, source) ? "dropped" : "rejected";
    if (policy === "drop-newest") return "dropped";
    this.#isTargetFull = policy === "block";
    if (!this.#isTargetFull || !this.#isMain) return undefined;
    const { handled, queueDepth } = this.#thread.view.registry;
    const { sequence } = this.#header;
    return this.#backlog.isOverdue(this.#queue, sequence, handled[row], queueDepth[row])
      ? undefined
      : "no-room";
  }

  /** Journals the prepared frame unless it `isJournaled`, and places it; false if there is no space. */
  #place(length: number, isJournaled = false): boolean {
    if (isJournaled || !isDurable(this.#header)) return this.#write(length);
    return this.#marks.place(this.#header, length, () => this.#write(length));
  }

  #write(length: number): boolean {
    const header = this.#header;
    if (this.#isMain || !isMessage(header.kind)) return this.#frames.place(header, length);
    const row = queueRowOf(this.#thread.view.topology, header.target, this.#nameHash);
    const isSent = this.#outgoing.send(header, length, row);
    if (this.#outgoing.length > 0) this.retrySoon();
    return isSent;
  }

  /** A copy of the prepared frame. */
  #entryOf(
    length: number,
    queue: number,
    receipt: WaitingReceipt | undefined,
    sender: AgentCell | undefined,
  ): WaitingSend {
    return {
      header: { ...this.#header },
      bytes: this.#backlog.copyOf(this.#thread.codec.bytes, length),
      length,
      queue,
      nameHash: this.#nameHash,
      receipt,
      sender,
      slot: 0,
      // Some messages get these next; adding them later would copy the object's fields.
      turn: undefined,
      digest: 0,
      isAdmitted: false,
      ahead: undefined,
      replaces: undefined,
      thread: 0,
    };
  }

  /** Puts the prepared message into the backlog. `isBlocked`: its target's mailbox is full. */
  #wait(length: number, cell: AgentCell | undefined, isBlocked: boolean, barred?: number): Receipt {
    const { kind, source, sequence } = this.#header;
    const queue = this.#queue;
    if (this.#backlog.isFull(queue, length, isBlocked) && !this.#isOfAction(kind, source))
      return REJECTED;
    const receipt = new BacklogReceipt();
    const entry = this.#entryOf(length, queue, receipt, cell);
    receipt.entry = entry;
    this.#backlog.push(entry, isBlocked);
    this.#marks.waits(entry);
    if (kind === FrameKind.ASK) this.#waitingAsks.set(sequence, entry);
    if (barred !== undefined) entry.barred = barred;
    else if (isDurable(entry.header) && this.#writeAhead?.add(entry) === true)
      this.#handOver(entry);
    if (cell !== undefined) cell.sendsWaiting++;
    this.retrySoon();
    return receipt;
  }

  get #writeAhead(): WriteAhead | undefined {
    return this.#hooks.journal?.writeAhead;
  }

  /** Hands a durable message from outside to the journal if its mailbox has capacity; false if it has to wait. */
  #handOver(entry: WaitingSend): boolean {
    this.#address(entry);
    if (this.#held || this.#applyPolicy(entry.length) !== undefined) return false;
    return this.#writeAhead?.write(entry) === true;
  }

  /** Call when something has begun to wait: it is retried after 1 ms, and then ever more rarely. */
  retrySoon(): void {
    this.#progressMs = this.#thread.nowMs;
    this.#reviewFastPath();
    if (this.#retryTimer === 0 || this.#isRetryDelayed) this.#retryAfter(1, false);
  }

  #retryAfter(delayMs: number, isDelayed: boolean): void {
    const { wheel, nowMs } = this.#thread;
    if (this.#retryTimer !== 0) wheel.cancel(this.#retryTimer);
    this.#retryTimer = this.#held ? 0 : wheel.schedule(nowMs + delayMs, this, 0);
    this.#isRetryDelayed = isDelayed;
  }

  /** A long backlog takes over 1 ms to scan, so back off to leave time for the turns that free capacity. */
  onTimer(): void {
    const { clock } = this.#thread.ports;
    const beganMs = clock.nowMs();
    const { waiting } = this;
    this.#isRetryDelayed = false;
    if (!this.#held) this.#outgoing.retry();
    this.#retry();
    this.#retryTimer = 0;
    if (this.waiting < waiting) this.#progressMs = beganMs;
    if (this.waiting === 0) return;
    const scanMs = 2 * (clock.nowMs() - beganMs);
    const delayMs = pollDelayMs(beganMs - this.#progressMs);
    this.#retryAfter(delayMs + scanMs, delayMs > 1 + scanMs);
  }

  /** Retries the backlog as part of a cycle; a long one is left to the timer. Returns how many were sent. */
  retry(): number {
    const fast = this.#fast;
    if (fast.sent > 0) this.#admission.countAdmitted(fast.sent);
    fast.sent = 0;
    this.#reviewFastPath();
    const { waiting } = this;
    if (waiting === 0) return 0;
    if (!this.#held) this.#outgoing.retry();
    const isDue = this.#held || this.#writeAhead?.hasUpdates === true;
    if (isDue || this.#backlog.queues <= RETRY_EACH_CYCLE) this.#retry();
    if (this.waiting < waiting) this.retrySoon();
    return waiting - this.waiting;
  }

  /** Call whenever a message may have begun to wait.  */
  #reviewFastPath(): void {
    const waiting = this.#backlog.length + this.#deferred.length + this.#outgoing.length;
    const { fill } = this.#thread.view.gauge;
    this.#fast.isOpen = !this.#held && waiting === 0 && fill < 1;
    this.#fast.takesCalls = fill === 0;
  }

  #retry(): void {
    if (this.#thread.ports.afterMicrotasks === undefined) this.#flushSuspended();
    this.posts.retry();
    const { view } = this.#thread;
    const { deadLetters } = this.#hooks;
    const writeAhead = this.#writeAhead;
    if (deadLetters.waiting > 0) deadLetters.retry();
    if (writeAhead !== undefined) writeAhead.hasUpdates = false;
    if (this.#held) return;
    this.#backlog.retry(
      (entry) => {
        const outcome = this.#retryOne(entry);
        if (outcome !== "done") return outcome;
        this.#release(entry);
        if (entry.sender?.sendsWaiting === 0) this.#unblocked.push(entry.sender);
        view.control[CONTROL_RESUMED] = (entry.sender?.self ?? -1) + 1;
        return outcome;
      },
      // So that one batch of the journal takes many messages for one agent.
      writeAhead && ((entry) => entry.ahead !== "unwritten" || this.#handOver(entry)),
    );
    // First, because the turns that end now may send.
    this.#reviewFastPath();
    for (const cell of this.#unblocked.splice(0)) this.#hooks.turns.onSendsDone(cell);
  }

  #retryOne(entry: WaitingSend): RetryOutcome {
    const { header, ahead, length } = entry;
    if (ahead === "writing") return "waiting";
    if (ahead === "rejected") return "done";
    this.#restorePrepared(entry);
    if (ahead === "written") {
      if (!this.#place(length, true)) return "waiting";
      this.#marks.settle(entry, "sent");
      return "done";
    }
    // It was never sent, and its sender knows.
    if (this.#marks.refuse(entry)) return "done";
    if (entry.barred !== undefined) return this.#dropWaiting(entry, entry.barred);
    if (header.deadlineMs !== 0 && header.deadlineMs <= this.#thread.nowMs)
      return this.#dropWaiting(entry, DeadLetterCode.EXPIRED);
    const policy = entry.isAdmitted === true ? undefined : this.#applyPolicy(length);
    const state = policy ?? (ahead === undefined && this.#place(length) ? "sent" : "full");
    if (state === "no-room") return "blocked";
    if (state === "full") return "waiting";
    if (state !== "dropped") this.#marks.settle(entry, state);
    else if (this.#dropWaiting(entry, DeadLetterCode.MAILBOX_FULL) !== "done") return "waiting";
    if (state !== "sent" && header.kind === FrameKind.ASK)
      this.#refuseAsk(header.operation, header.source, header.target);
    return "done";
  }

  /** Dead-letters a waiting message after `#restorePrepared`, unless the journal has no space for it yet. */
  #dropWaiting(entry: WaitingSend, code: number): RetryOutcome {
    const { deadLetters, journal } = this.#hooks;
    const { header, length, replaces } = entry;
    if (replaces === undefined) {
      // Not "waiting", which would let the journal take this message.
      if (isDurable(header) && journal?.hasRoomForDead(length) === false) return "blocked";
      deadLetters.deadLetterUnsent(this.#header, length, code);
    }
    this.#marks.settle(entry, "dropped");
    return "done";
  }

  /** The entry has left the backlog, whether or not it was sent. */
  #release(entry: WaitingSend): void {
    if (entry.header.kind === FrameKind.ASK) this.#waitingAsks.delete(entry.header.sequence);
    if (entry.ahead !== undefined) this.#writeAhead?.release(entry);
    if (entry.sender !== undefined) entry.sender.sendsWaiting--;
    if (entry.receipt instanceof BacklogReceipt) entry.receipt.entry = undefined;
  }

  /** Makes a waiting send the prepared one again. */
  #restorePrepared(entry: WaitingSend): void {
    this.#address(entry);
    this.#thread.codec.adopt(entry.bytes, entry.length);
  }

  #address({ header, nameHash }: WaitingSend): void {
    copyHeader(header, this.#header);
    this.#nameHash = nameHash;
  }

  /** Holds all further messages in the bounded backlog, because the mesh is frozen. */
  hold(): void {
    this.#held = true;
    this.#fast.isOpen = false;
  }

  /** Releases the held messages in order, with their deadlines extended by `stoodMs`. */
  releaseHeld(stoodMs: number): void {
    this.#held = false;
    const outside = this.#thread.view.topology.orchestrator;
    for (const { header } of this.#backlog.entries) {
      if (header.deadlineMs !== 0 && ttlPausesWhenFrozen(header.kind, header.source, outside))
        header.deadlineMs += stoodMs;
    }
    if (this.waiting > 0) this.retrySoon();
  }

  /** Sends that wait for capacity, or for the outcome of their turn. */
  get waiting(): number {
    const { deadLetters } = this.#hooks;
    const messages = this.#backlog.length + this.#deferred.length + this.#outgoing.length;
    return messages + this.posts.waiting + deadLetters.waiting;
  }

  /** At shutdown: dead-letters the messages that are still waiting. */
  abandon(): void {
    const { deadLetters } = this.#hooks;
    this.#outgoing.abandon();
    this.#backlog.retry((entry) => {
      const { ahead, turn, replaces, length } = entry;
      const isAhead = ahead === "writing" || ahead === "written";
      const isRepeated = turn?.key !== undefined && !turn.isOver;
      this.#restorePrepared(entry);
      if (ahead !== "rejected" && replaces === undefined)
        deadLetters.deadLetterUnsent(
          this.#header,
          length,
          DeadLetterCode.MESH_STOPPING,
          isAhead || isRepeated,
        );
      if (isAhead) this.#writeAhead?.leaveToNextStart(entry);
      else if (ahead !== "rejected") entry.receipt?.settle("dropped");
      this.#release(entry);
      return "done";
    });
  }

  /** On a replacement worker: requeues what completed turns had sent, and their replies. */
  adopt(entries: readonly MessageEntry[]): void {
    for (const entry of entries) {
      if (isOverflowed(entry)) this.#outgoing.adopt(entry);
      else this.posts.adopt(entry);
    }
    if (entries.length > 0) this.retrySoon();
  }

  /** The next sequence number of this thread's messages. */
  nextSequence(): number {
    return ++this.#thread.sequence;
  }
}

/** The backlog's queue for a message: one for each target, or name of an agent, and urgency. */
function queueOf(target: number, priority: number, nameHash: number): number {
  const name = nameHash === NO_NAME ? 0 : (nameHash & 0xffffff) * 2 ** 28;
  return name + target * 2 + urgency(priority);
}
