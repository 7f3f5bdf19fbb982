import { NO_EMBARGO } from "../../mailbox/embargo.ts";
import { FrameFlag, FrameKind, frameType } from "../../mailbox/frame.ts";
import * as Frame from "../../mailbox/frame-fields.ts";
import { SLOT_FRAME } from "../../mailbox/layout.ts";
import { isOverflowed } from "../../mailbox/overflow-store.ts";
import { FULL } from "../../mailbox/ring.ts";
import type { Hooks, LocalDelivery } from "../hooks.ts";
import { DEFAULT_PRIORITY } from "../sending/fast-sender.ts";
import type { MailboxOverflow } from "../sending/mailbox-overflow.ts";
import type { ThreadContext } from "../thread/context.ts";
import { EmbargoedEffects } from "../thread/embargoed-effects.ts";
import type { ClosedMailboxes } from "./closed-mailboxes.ts";
import { isForFormerOwner } from "./owner-stamp.ts";

/** A tell is three numbers in its list: its slot or its place in the overflow, its target, and its counted bytes. */
const STRIDE = 3;
/** The tells that are released before their receivers run. From this many on, those go ahead of the run queue. */
const CHUNK = 64;
/** The longest time for which they do, ms. */
const LONGEST_MS = 100;
const MARKED = frameType(0, 0, FrameFlag.MARKED);
const MARKED_TELL = frameType(FrameKind.TELL, DEFAULT_PRIORITY, FrameFlag.MARKED);

type Receiver = Pick<LocalDelivery, "deliver"> & {
  readonly closed: Pick<ClosedMailboxes, "forward">;
};

/**
 * The tells that wait for their T on their receiver's thread, or on main for another node. They are in custody or the
 * overflow like any waiting message, so they outlast the worker, and they count against their receivers' limits.
 */
export class EmbargoedTells {
  readonly #thread: ThreadContext;
  readonly #hooks: Pick<Hooks, "turns">;
  readonly #overflow: MailboxOverflow;
  readonly #inbox: Receiver;
  readonly #embargoed: EmbargoedEffects<number>;
  /** Only keeps the compiler from dropping the reads of `#prefetch`. */
  prefetched = 0;
  /** Main has no mailboxes and no overflow. */
  readonly #isWorker: boolean;

  constructor(
    thread: ThreadContext,
    hooks: Pick<Hooks, "turns">,
    overflow: MailboxOverflow,
    inbox: Receiver,
  ) {
    this.#hooks = hooks;
    this.#thread = thread;
    this.#overflow = overflow;
    this.#inbox = inbox;
    this.#embargoed = new EmbargoedEffects(
      thread,
      (tells) => this.release(tells),
      (release) => hooks.turns.runAfterActs(release),
    );
    this.#isWorker = thread.view.thread !== 0;
  }

  /** Keeps a tell with the flag EMBARGOED. If its T has come, it makes that an ordinary tell and returns false. */
  keep(slot: number): boolean {
    const { words } = this.#thread.view.custody;
    const tells = this.#embargoed.listFor(Frame.hash(words, slot + SLOT_FRAME));
    if (tells === undefined) this.#unmark(slot);
    else this.hold(tells, slot);
    return tells !== undefined;
  }

  /** Adds the tell in `slot` to a list for {@link release}. */
  hold(tells: number[], slot: number): void {
    const { view, mailboxes } = this.#thread;
    const { words } = view.custody;
    const at = slot + SLOT_FRAME;
    const agent = Frame.target(words, at);
    if (!this.#isWorker) {
      tells.push(slot, agent, 0);
      return;
    }
    const counted = mailboxes.reserve(agent, Frame.length(words, at));
    tells.push(this.#overflow.mayStay(slot) ? slot : this.#overflow.put(slot), agent, counted);
  }

  /** The number of tells that wait for an agent. */
  countFor(agent: number): number {
    let count = 0;
    for (const tells of this.#embargoed.lists)
      for (let i = 0; i < tells.length; i += STRIDE) if (tells[i + 1] === agent) count++;
    return count;
  }

  /** Passes on the embargoed messages for the agents from `from` up to `to`, which have left this node. They keep their embargo. */
  forward(from: number, to: number): void {
    for (const tells of this.#embargoed.lists) {
      const all = tells.splice(0);
      for (let i = 0; i < all.length; i += STRIDE) {
        const [entry, agent, counted] = all.slice(i, i + STRIDE);
        if (agent < from || agent >= to) tells.push(entry, agent, counted);
        else {
          this.#thread.mailboxes.unreserve(agent, counted);
          this.#inbox.closed.forward(entry);
        }
      }
    }
  }

  /** Delivers the messages of a list, as far as they fit into custody. Returns the length of that part. */
  release(tells: number[]): number {
    const thread = this.#thread;
    const isMany = this.#isWorker && tells.length >= CHUNK * STRIDE;
    const untilMs = isMany ? thread.refreshClock() + LONGEST_MS : 0;
    this.#unreserve(tells);
    for (let from = 0; from < tells.length; from += CHUNK * STRIDE) {
      const to = Math.min(tells.length, from + CHUNK * STRIDE);
      const end = this.#releaseChunk(tells, from, to, thread.nowMs < untilMs);
      if (end === to) continue;
      this.#reserveFrom(tells, end);
      return end;
    }
    return tells.length;
  }

  /** All at once, because only a message for an empty mailbox can run next. */
  #unreserve(tells: readonly number[]): void {
    const { mailboxes } = this.#thread;
    for (let i = 0; this.#isWorker && i < tells.length; i += STRIDE)
      mailboxes.unreserve(tells[i + 1], tells[i + 2]);
  }

  #reserveFrom(tells: number[], from: number): void {
    for (let i = from; i < tells.length; i += STRIDE)
      tells[i + 2] = this.#thread.mailboxes.reserve(tells[i + 1], tells[i + 2]);
  }

  /** Returns `to`, or the place of a tell that does not fit. */
  #releaseChunk(tells: readonly number[], from: number, to: number, runsNext: boolean): number {
    const { runNext } = this.#thread;
    const { turns } = this.#hooks;
    this.#prefetch(tells, from, to);
    let i = from;
    for (; i < to; i += STRIDE) {
      const slot = isOverflowed(tells[i]) ? this.#overflow.load(tells[i]) : tells[i];
      if (slot === FULL) break;
      this.#unmark(slot);
      if (runsNext && this.#mayRunNext(slot)) runNext.push(slot);
      else {
        turns.runQueued();
        this.#inbox.deliver(slot);
      }
    }
    turns.runQueued();
    return i;
  }

  /** The tells have left the processor's cache. In a short loop those misses overlap. */
  #prefetch(tells: readonly number[], from: number, to: number): void {
    const { words } = this.#thread.view.custody;
    let sum = 0;
    for (let i = from; i < to; i += STRIDE)
      if (!isOverflowed(tells[i]))
        sum ^= words[tells[i]] ^ words[Frame.data(tells[i] + SLOT_FRAME)];
    this.prefetched = sum & 1;
  }

  #mayRunNext(slot: number): boolean {
    const { view, mailboxes, runNext, fixedRows } = this.#thread;
    const { words, doubles } = view.custody;
    const at = slot + SLOT_FRAME;
    const agent = Frame.target(words, at);
    return (
      (Frame.type(words, at) | MARKED) === MARKED_TELL &&
      Frame.deadlineMs(doubles, at) === 0 &&
      agent < fixedRows &&
      mailboxes.depth[agent] === 0 &&
      !isForFormerOwner(view, slot, agent) &&
      runNext.takes(Frame.length(words, at))
    );
  }

  #unmark(slot: number): void {
    const { words } = this.#thread.view.custody;
    Frame.removeFlags(words, slot + SLOT_FRAME, FrameFlag.EMBARGOED);
    Frame.setHash(words, slot + SLOT_FRAME, NO_EMBARGO);
  }
}
