import { TurnLimitError, UndeliverableError } from "../../base/api/actor/errors.ts";
import {
  ACCEPTED,
  DROPPED,
  REJECTED,
  type Receipt,
  WaitingReceipt,
} from "../../base/api/actor/receipt.ts";
import { FrameKind, ttlPausesWhenFrozen } from "../../mailbox/frame.ts";
import { markTell } from "../../mailbox/header.ts";
import { CONTROL_RESUMED } from "../../mailbox/layout.ts";
import { isOverflowed, type MessageEntry } from "../../mailbox/overflow-store.ts";
import type { AgentCell } from "../cell/cell.ts";
import type { StagedSend } from "../cell/staged-block.ts";
import type { TurnSends } from "../cell/turn-sends.ts";
import type { Hooks } from "../hooks.ts";
import { addressIn } from "../thread/addresses.ts";
import type { ThreadContext } from "../thread/context.ts";
import type { TimerId, TimerTarget } from "../thread/timer-wheel.ts";
import { NO_NAME } from "./call-targets.ts";
import { DeadLetterCode } from "./dead-letter-code.ts";
import { type DeliveryMode, isDurable } from "./delivery-mode.ts";
import type { FastSender } from "./fast-sender.ts";
import type { LoadShedder } from "./load-shedder.ts";
import { marksTells } from "./marked-tells.ts";
import type { OutgoingQueues } from "./outgoing-queues.ts";
import { pollDelayMs } from "./poll-delay.ts";
import type { Posts } from "./posts.ts";
import type { PreparedMessage } from "./prepared-message.ts";
import type { RetryOutcome, SendBacklog, WaitingSend } from "./send-backlog.ts";
import { MAX_WAITING } from "./send-backlog.ts";
import { traceSend } from "./send-trace.ts";
import { hasLongList, type StagedEffects } from "./staged-effects.ts";
import type { WriteAhead } from "./write-ahead.ts";

/** A backlog of up to this many queues is retried in every cycle. */
const RETRY_EACH_CYCLE = 64;

type WaitingHooks = Pick<Hooks, "asks" | "cycle" | "deadLetters" | "journal" | "turns">;

/** The collaborators of {@link UnsentMessages}. */
export interface UnsentMessagesParts {
  readonly thread: ThreadContext;
  readonly hooks: WaitingHooks;
  readonly prepared: PreparedMessage;
  readonly deliveryMode: DeliveryMode;
  readonly backlog: SendBacklog;
  readonly outgoing: OutgoingQueues;
  readonly posts: Posts;
  readonly fast: FastSender;
  readonly shedder: LoadShedder;
  readonly staged: StagedEffects;
}

/** The receipt of a message in the backlog. */
class BacklogReceipt extends WaitingReceipt {
  /** Undefined once the message has left the backlog. */
  entry: WaitingSend | undefined;
}

/** Keeps and retries a thread's messages that wait: for capacity, the journal, the end of a freeze or the outcome of their turn. */
export class UnsentMessages implements TimerTarget {
  readonly #thread: ThreadContext;
  readonly #hooks: WaitingHooks;
  readonly #prepared: PreparedMessage;
  readonly #deliveryMode: DeliveryMode;
  readonly #backlog: SendBacklog;
  readonly #outgoing: OutgoingQueues;
  readonly #posts: Posts;
  readonly #fast: FastSender;
  readonly #shedder: LoadShedder;
  readonly #staged: StagedEffects;
  /** Suspended turns with staged effects, since the last flush. */
  readonly #suspended: AgentCell[] = [];
  #isFlushScheduled = false;
  /** The agent whose staged tells are leaving before its turn has ended. */
  #pausing: AgentCell | undefined;
  /** Agents whose last waiting send has gone out in this retry, so that their turns can end. */
  readonly #unblocked: AgentCell[] = [];
  /** The asks in the backlog, by sequence number. */
  readonly #waitingAsks = new Map<number, WaitingSend>();
  #retryTimer: TimerId = 0;
  /** The retry is set for later than usual, because nothing has moved since `#progressMs`. */
  #isRetryDelayed = false;
  #progressMs = 0;
  #held = false;

  constructor(parts: UnsentMessagesParts) {
    this.#thread = parts.thread;
    this.#hooks = parts.hooks;
    this.#prepared = parts.prepared;
    this.#deliveryMode = parts.deliveryMode;
    this.#backlog = parts.backlog;
    this.#outgoing = parts.outgoing;
    this.#posts = parts.posts;
    this.#fast = parts.fast;
    this.#shedder = parts.shedder;
    this.#staged = parts.staged;
  }

  /** Whether the prepared message must wait, whatever its target's capacity. */
  get holdsBack(): boolean {
    return this.#held || this.#backlog.holdsBack(this.#prepared.queue);
  }

  /** Whether no send may leave, because the mesh is frozen. */
  get isHeld(): boolean {
    return this.#held;
  }

  /** Sends that wait for capacity, or for the outcome of their turn. */
  get waiting(): number {
    const { deadLetters } = this.#hooks;
    const messages = this.#backlog.length + this.#outgoing.length;
    return messages + this.#suspended.length + this.#posts.waiting + deadLetters.waiting;
  }

  /**
   * Stages the prepared message with its turn. Whether it is rejected or dropped is decided now, because the handler may
   * look at the receipt. A dead letter is staged too: it could be replayed. `turn` is undefined if another `ctx` sends it.
   */
  stage(length: number, cell: AgentCell, turn: TurnSends | undefined, bar: number): Receipt {
    const header = this.#prepared.header;
    if (bar < 0) traceSend(this.#thread, header.source, header.target, cell.slot);
    const waits = this.holdsBack;
    const ahead =
      this.#prepared.nameHash === NO_NAME ? this.#staged.loadOf(header.target) : undefined;
    const overflow =
      bar >= 0 ? "dropped" : waits ? "full" : this.#prepared.applyPolicy(length, ahead);
    if (overflow === "rejected") return REJECTED;
    // The rest of the turn must not commit without this message.
    if (waits && this.#backlog.isFull(this.#prepared.queue, length))
      throw new TurnLimitError(
        `${cell.label} cannot send more, because ${MAX_WAITING} messages or 64 MiB wait on its worker; await each receipt whose status is "waiting"`,
      );
    const code = bar >= 0 ? bar : DeadLetterCode.MAILBOX_FULL;
    const isSure =
      overflow === undefined &&
      !isDurable(header) &&
      !this.#prepared.isTargetFull &&
      !hasLongList(cell);
    const receipt = overflow === "dropped" || isSure ? undefined : new WaitingReceipt();
    const entry = this.#entryOf(length, this.#prepared.queue, receipt, cell);
    entry.isAdmitted = overflow === undefined;
    this.#deliveryMode.waits(entry);
    entry.turn = header.kind === FrameKind.TELL ? turn : undefined;
    if (overflow === "dropped") entry.barred = code;
    const target = overflow === "dropped" ? undefined : header.target;
    const isBehind = cell.hasStagedTells;
    const release = (areDropped: boolean): void => {
      // A plain tell gets its number and time only when it leaves. The journal sorts by these numbers, and a sector's move by
      // these times. An ask is never journaled, and its sender knows it by its number.
      if (isBehind && entry.header.kind === FrameKind.TELL)
        entry.header.sequence = ++this.#thread.sequence;
      if (isBehind && this.#thread.plan.hasNodes === true)
        entry.header.createdMs = this.#thread.refreshClock();
      this.#sendStaged(entry, cell, areDropped);
    };
    this.stageSend(cell, { target, release }, length);
    if (header.kind === FrameKind.ASK) this.#waitingAsks.set(header.sequence, entry);
    return overflow === "dropped" ? DROPPED : this.#prepared.paced(receipt ?? ACCEPTED, cell);
  }

  /** Adds an item to the list of the cell's open turn, with a payload of `length` bytes. Throws TurnLimitError. */
  stageSend(cell: AgentCell, send: StagedSend, length = 0): void {
    this.#staged.addSend(cell, send, length);
    if (cell.busy) this.sendWhenWaiting(cell);
  }

  /** Lets a suspended turn's staged tells leave once it really waits. */
  sendWhenWaiting(cell: AgentCell): void {
    if (this.#suspended.at(-1) === cell) return;
    this.#suspended.push(cell);
    this.#scheduleFlush();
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
      if (this.#suspended.length === 0) return;
      this.#flushSuspended();
      this.#thread.nudge();
    });
  }

  #flushSuspended(): void {
    for (const cell of this.#suspended.splice(0))
      if (cell.stagedIn !== undefined && !isSettled(cell)) this.#sendBeforeWait(cell);
  }

  /** The turn may yet change the state, which would then record these tells as sent. */
  #sendBeforeWait(cell: AgentCell): void {
    const isStored = cell.behavior.snapshot !== undefined && cell.parent < 0;
    cell.isMarked ||= isStored && this.#hooks.journal !== undefined;
    this.#pausing = cell;
    this.#staged.sendBeforeWait(cell);
    this.#pausing = undefined;
  }

  /** Only the turn's own tells are dropped. A message that does not fit waits like any other send. */
  #sendStaged(entry: WaitingSend, cell: AgentCell, areTellsDropped: boolean): void {
    if (areTellsDropped && entry.turn !== undefined) {
      entry.receipt?.settle("dropped");
      return;
    }
    if (marksTells(cell, this.#hooks.journal?.flush)) markTell(entry.header);
    // A durable tell that leaves before a wait is not undone with the turn: the handler may act on its receipt.
    if (cell.isMarked && cell !== this.#pausing) this.#deliveryMode.makeProvisional(entry.header);
    cell.sendsWaiting++;
    if (!this.#held && !this.#backlog.holdsBack(entry.queue) && this.#retryOne(entry) === "done") {
      this.#release(entry);
      this.#thread.touch();
      return;
    }
    entry.isAdmitted = false;
    this.#backlog.push(entry);
    this.retrySoon();
  }

  /** Removes the open turn's tells from the backlog. */
  withdrawTells({ extras, sendsWaiting }: AgentCell): void {
    const turn = extras?.sends;
    if (turn === undefined || sendsWaiting === 0) return;
    for (const entry of this.#backlog.entries.filter((each) => each.turn === turn)) {
      this.#backlog.remove(entry);
      this.#release(entry);
      entry.receipt?.settle("dropped");
    }
  }

  /** Dead-letters the prepared message. A durable one may first have to wait for space in the journal. */
  drop(length: number, code: number, cell: AgentCell | undefined): Receipt {
    const { deadLetters, journal } = this.#hooks;
    // A replay that meets the same obstacle: the stored letter stays, and there must not be two.
    if (this.#writeAhead?.replacing !== undefined) return DROPPED;
    if (isDurable(this.#prepared.header) && journal?.hasRoomForDead(length) === false)
      return this.wait(length, cell, false, code);
    deadLetters.deadLetterUnsent(this.#prepared.header, length, code);
    this.#deliveryMode.deadLettered(this.#prepared.header);
    return DROPPED;
  }

  /** A copy of the prepared frame. */
  #entryOf(
    length: number,
    queue: number,
    receipt: WaitingReceipt | undefined,
    sender: AgentCell | undefined,
  ): WaitingSend {
    return {
      header: { ...this.#prepared.header },
      bytes: this.#backlog.copyOf(this.#thread.codec.bytes, length),
      length,
      queue,
      nameHash: this.#prepared.nameHash,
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
  wait(length: number, cell: AgentCell | undefined, isBlocked: boolean, barred?: number): Receipt {
    const { kind, source, sequence } = this.#prepared.header;
    const queue = this.#prepared.queue;
    if (this.#backlog.isFull(queue, length, isBlocked) && !this.#prepared.isOfAction(kind, source))
      return REJECTED;
    const receipt = new BacklogReceipt();
    const entry = this.#entryOf(length, queue, receipt, cell);
    receipt.entry = entry;
    this.#backlog.push(entry, isBlocked);
    this.#deliveryMode.waits(entry);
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
    this.#prepared.address(entry);
    if (this.#held || this.#prepared.applyPolicy(entry.length) !== undefined) return false;
    return this.#writeAhead?.write(entry) === true;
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

  /** Rejects an ask that cannot be sent. */
  refuseAsk(id: number, source: number, target: number): void {
    const { view } = this.#thread;
    const { asks } = this.#hooks;
    const why = this.#shedder.refusalOf(source, target);
    asks.reject(id, new UndeliverableError(addressIn(view, target), why));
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
    if (fast.sent > 0) this.#shedder.countAdmitted(fast.sent);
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
    const waiting = this.#backlog.length + this.#outgoing.length;
    const { fill } = this.#thread.view.gauge;
    this.#fast.isOpen = !this.#held && waiting === 0 && fill < 1;
    this.#fast.takesCalls = fill === 0;
  }

  #retry(): void {
    if (this.#thread.ports.afterMicrotasks === undefined) this.#flushSuspended();
    this.#posts.retry();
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
    if (ahead === "writing" || ahead === "confirming") return "waiting";
    if (ahead === "rejected") return "done";
    this.#prepared.restore(entry);
    if (ahead === "written") {
      if (!this.#prepared.place(length, true)) return "waiting";
      this.#deliveryMode.settle(entry, "sent");
      return "done";
    }
    // It was never sent, and its sender knows.
    if (this.#deliveryMode.refuse(entry)) return "done";
    if (entry.barred !== undefined) return this.#dropWaiting(entry, entry.barred);
    if (header.deadlineMs !== 0 && header.deadlineMs <= this.#thread.nowMs)
      return this.#dropWaiting(entry, DeadLetterCode.EXPIRED);
    const policy = entry.isAdmitted === true ? undefined : this.#prepared.applyPolicy(length);
    const state = policy ?? (ahead === undefined && this.#prepared.place(length) ? "sent" : "full");
    if (state === "no-room") return "blocked";
    if (state === "full") return "waiting";
    if (state !== "dropped") this.#deliveryMode.settle(entry, state);
    else if (this.#dropWaiting(entry, DeadLetterCode.MAILBOX_FULL) !== "done") return "waiting";
    if (state !== "sent" && header.kind === FrameKind.ASK)
      this.refuseAsk(header.operation, header.source, header.target);
    return "done";
  }

  /** Dead-letters a waiting message that is prepared, unless the journal has no space for it yet. */
  #dropWaiting(entry: WaitingSend, code: number): RetryOutcome {
    const { deadLetters, journal } = this.#hooks;
    const { header, length, replaces } = entry;
    if (replaces === undefined) {
      // Not "waiting", which would let the journal take this message.
      if (isDurable(header) && journal?.hasRoomForDead(length) === false) return "blocked";
      deadLetters.deadLetterUnsent(this.#prepared.header, length, code);
    }
    this.#deliveryMode.settle(entry, "dropped");
    return "done";
  }

  /** The entry has left the backlog, whether or not it was sent. */
  #release(entry: WaitingSend): void {
    if (entry.header.kind === FrameKind.ASK) this.#waitingAsks.delete(entry.header.sequence);
    if (entry.ahead !== undefined) this.#writeAhead?.release(entry);
    if (entry.sender !== undefined) entry.sender.sendsWaiting--;
    if (entry.receipt instanceof BacklogReceipt) entry.receipt.entry = undefined;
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

  /** At shutdown: dead-letters the messages that are still waiting, except those that the journal has for the next start. */
  abandon(): void {
    const { deadLetters } = this.#hooks;
    this.#outgoing.abandon();
    this.#backlog.retry((entry) => {
      const { ahead, turn, replaces, length } = entry;
      const isAhead = ahead === "writing" || ahead === "confirming" || ahead === "written";
      const isRepeated = turn?.key !== undefined && !turn.isOver;
      this.#prepared.restore(entry);
      if (!isAhead && ahead !== "rejected" && replaces === undefined)
        deadLetters.deadLetterUnsent(
          this.#prepared.header,
          length,
          DeadLetterCode.MESH_STOPPING,
          isRepeated,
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
      else this.#posts.adopt(entry);
    }
    if (entries.length > 0) this.retrySoon();
  }
}

/** Whether the handler of a suspended turn has returned or thrown, so that its sends wait for the end of the turn. */
function isSettled({ extras }: AgentCell): boolean {
  return extras?.isSettled === true;
}
