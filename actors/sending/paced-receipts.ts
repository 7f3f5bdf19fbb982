import type { Receipt, ReceiptStatus } from "../../base/api/actor/receipt.ts";
import type { AgentCell } from "../cell/cell.ts";
import type { ThreadContext } from "../thread/context.ts";
import type { TimerId, TimerTarget } from "../thread/timer-wheel.ts";
import type { MailboxOverflow } from "./mailbox-overflow.ts";
import { pollDelayMs } from "./poll-delay.ts";

/** Receipts that an agent gets at once after it was found waiting in a cycle, so that the cycle does not crawl. */
const RECEIPTS_AFTER_A_CYCLE = 256;

/** The target of a send, as a receipt watches it. */
export interface WatchedTarget {
  /** The same for all sends that wait for the same thing. */
  readonly key: number;
  /** The row of the target while it is behind; −1 once it has caught up. */
  rowIfBehind(): number;
}

interface Waiters {
  readonly target: WatchedTarget;
  /** A sender outside the mesh has no cell. */
  readonly senders: { readonly cell: AgentCell | undefined; readonly resume: () => void }[];
  /** The row that the senders are shown as waiting on. */
  row: number;
  /** Its count of turns at which their messages have been handled. Other senders may keep it behind for ever. */
  dueTurns: number;
}

/**
 * The receipts of tells whose targets had no capacity. The message is already sent, and its turn does not wait for
 * it. Only code that awaits the receipt waits, until the target has caught up, or until waiting would be a deadlock.
 */
export class PacedReceipts implements TimerTarget {
  readonly #thread: ThreadContext;
  readonly #overflow: MailboxOverflow;
  readonly #waiters = new Map<number, Waiters>();
  /** By agent: how many receipts it still gets at once. */
  readonly #exempt = new Map<number, number>();
  #timer: TimerId = 0;
  #dueMs = 0;
  /** When a sender last began to wait. */
  #changedMs = 0;

  constructor(thread: ThreadContext, overflow: MailboxOverflow) {
    this.#thread = thread;
    this.#overflow = overflow;
  }

  /** A receipt that is `waiting` while `sent` is, and then while `target` is behind. */
  pace(sent: Receipt, cell: AgentCell | undefined, target: WatchedTarget): Receipt {
    const left = cell && this.#exempt.get(cell.self);
    if (cell === undefined || left === undefined)
      return new PacedReceipt(sent, target, (resume) => this.#wait(cell, target, resume));
    if (left > 1) this.#exempt.set(cell.self, left - 1);
    else this.#exempt.delete(cell.self);
    return sent;
  }

  #wait(cell: AgentCell | undefined, target: WatchedTarget, resume: () => void): void {
    this.#changedMs = this.#thread.nowMs;
    this.#pollLater();
    const waiters = this.#waiters.get(target.key) ?? { target, senders: [], row: -1, dueTurns: 0 };
    this.#waiters.set(target.key, waiters);
    waiters.senders.push({ cell, resume });
    this.#thread.nudge();
  }

  #pollLater(): void {
    const { wheel, nowMs } = this.#thread;
    const delayMs = pollDelayMs(nowMs - this.#changedMs);
    if (this.#timer !== 0 && this.#dueMs <= nowMs + delayMs) return;
    if (this.#timer !== 0) wheel.cancel(this.#timer);
    this.#dueMs = nowMs + delayMs;
    this.#timer = wheel.schedule(this.#dueMs, this, 0);
  }

  onTimer(): void {
    const { waitsOn, handled, queueDepth } = this.#thread.view.registry;
    this.#timer = 0;
    // Their turns hold custody that other agents, perhaps their targets, may need in order to run.
    const isStarving = this.#overflow.isStarvedBy(this.#heldBytes());
    for (const waiters of this.#waiters.values()) {
      const row = waiters.target.rowIfBehind();
      if (row >= 0 && row !== waiters.row) waiters.dueTurns = handled[row] + queueDepth[row] + 1;
      const isOver = row < 0 || ((handled[row] - waiters.dueTurns) | 0) >= 0;
      if (isOver || isStarving) {
        this.#release(waiters);
        continue;
      }
      for (const { cell } of waiters.senders)
        if (cell?.alive && (waitsOn[cell.self] < 0 || waitsOn[cell.self] === waiters.row))
          waitsOn[cell.self] = row;
      waiters.row = row;
    }
    const known = new Map<number, boolean>();
    const stuck = [...this.#waiters.values()].filter(
      ({ row, senders }) => senders[0].cell !== undefined && leadsToCycle(waitsOn, row, known),
    );
    for (const waiters of stuck) {
      for (const { cell } of waiters.senders)
        if (cell !== undefined) this.#exempt.set(cell.self, RECEIPTS_AFTER_A_CYCLE);
      this.#release(waiters);
    }
    if (this.#waiters.size > 0) this.#pollLater();
  }

  /** The bytes of the messages whose turns wait for receipts. */
  #heldBytes(): number {
    const { overflow } = this.#thread.view;
    let bytes = 0;
    for (const { senders } of this.#waiters.values())
      for (const { cell } of senders) if (cell?.slot) bytes += overflow.lengthOf(cell.slot);
    return bytes;
  }

  /** Ends all waits, because the mesh has stopped. Their messages were accepted. */
  releaseAll(): void {
    for (const waiters of this.#waiters.values()) this.#release(waiters);
  }

  #release({ target, senders, row }: Waiters): void {
    const { waitsOn } = this.#thread.view.registry;
    this.#waiters.delete(target.key);
    for (const { cell, resume } of senders) {
      if (cell?.alive && waitsOn[cell.self] === row) waitsOn[cell.self] = -1;
      resume();
    }
  }
}

/** Whether following `waitsOn` from `row` ends in a cycle. `known` keeps the answers, so each row is followed once. */
function leadsToCycle(waitsOn: Int32Array, row: number, known: Map<number, boolean>): boolean {
  const path = new Set<number>();
  let next = row;
  for (; next >= 0 && !known.has(next) && !path.has(next); next = waitsOn[next]) path.add(next);
  const isCycle = next >= 0 && (known.get(next) ?? true);
  for (const each of path) known.set(each, isCycle);
  return isCycle;
}

/** Nothing keeps a receipt that is not awaited, so ignoring a million of them costs no memory. */
class PacedReceipt implements Receipt {
  readonly #sent: Receipt;
  readonly #target: WatchedTarget;
  readonly #wait: (resume: () => void) => void;
  #hasCaughtUp = false;

  constructor(sent: Receipt, target: WatchedTarget, wait: (resume: () => void) => void) {
    this.#sent = sent;
    this.#target = target;
    this.#wait = wait;
  }

  get status(): ReceiptStatus {
    if (this.#sent.status !== "accepted") return this.#sent.status;
    this.#hasCaughtUp ||= this.#target.rowIfBehind() < 0;
    return this.#hasCaughtUp ? "accepted" : "waiting";
  }

  // biome-ignore lint/suspicious/noThenProperty: a receipt is awaitable by design
  then<R = ReceiptStatus, E = never>(
    fulfilled?: ((status: ReceiptStatus) => R | PromiseLike<R>) | null,
    rejected?: ((reason: unknown) => E | PromiseLike<E>) | null,
  ): PromiseLike<R | E> {
    return this.#sent.then(() => this.#final()).then(fulfilled, rejected);
  }

  #final(): ReceiptStatus | Promise<ReceiptStatus> {
    const { status } = this;
    if (status !== "waiting") return status;
    return new Promise((resolve) =>
      this.#wait(() => {
        this.#hasCaughtUp = true;
        resolve("accepted");
      }),
    );
  }
}
