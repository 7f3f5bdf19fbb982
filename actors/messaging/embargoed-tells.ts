import { NO_EMBARGO } from "../../mailbox/embargo.ts";
import { FrameFlag } from "../../mailbox/frame.ts";
import * as Frame from "../../mailbox/frame-fields.ts";
import { SLOT_FRAME } from "../../mailbox/layout.ts";
import { isOverflowed } from "../../mailbox/overflow-store.ts";
import { FULL } from "../../mailbox/ring.ts";
import type { LocalDelivery } from "../hooks.ts";
import type { MailboxOverflow } from "../sending/mailbox-overflow.ts";
import type { ThreadContext } from "../thread/context.ts";
import { EmbargoedEffects } from "../thread/embargoed-effects.ts";
import type { ClosedMailboxes } from "./closed-mailboxes.ts";

/** A tell is three numbers in its list: its slot or its place in the overflow, its target, and its counted bytes. */
const STRIDE = 3;

type Receiver = Pick<LocalDelivery, "deliver"> & {
  readonly closed: Pick<ClosedMailboxes, "forward">;
};

/**
 * The tells that wait for their T on their receiver's thread, or on main for another node. They are in custody or the
 * overflow like any waiting message, so they outlast the worker, and they count against their receivers' limits.
 */
export class EmbargoedTells {
  readonly #thread: ThreadContext;
  readonly #overflow: MailboxOverflow;
  readonly #inbox: Receiver;
  readonly #embargoed: EmbargoedEffects<number>;
  /** Main has no mailboxes and no overflow. */
  readonly #isWorker: boolean;

  constructor(thread: ThreadContext, overflow: MailboxOverflow, inbox: Receiver) {
    this.#thread = thread;
    this.#overflow = overflow;
    this.#inbox = inbox;
    this.#embargoed = new EmbargoedEffects(thread, (tells) => this.#release(tells));
    this.#isWorker = thread.view.thread !== 0;
  }

  /** Keeps a tell with the flag EMBARGOED. If its T has come, it makes that an ordinary tell and returns false. */
  keep(slot: number): boolean {
    const { view, mailboxes } = this.#thread;
    const { words } = view.custody;
    const at = slot + SLOT_FRAME;
    const tells = this.#embargoed.listFor(Frame.hash(words, at));
    if (tells === undefined) {
      this.#unmark(slot);
      return false;
    }
    const agent = Frame.target(words, at);
    if (!this.#isWorker) {
      tells.push(slot, agent, 0);
      return true;
    }
    const counted = mailboxes.reserve(agent, Frame.length(words, at));
    tells.push(this.#overflow.mayStay(slot) ? slot : this.#overflow.put(slot), agent, counted);
    return true;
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

  #release(tells: readonly number[]): number {
    const { mailboxes } = this.#thread;
    for (let i = 0; i < tells.length; i += STRIDE) {
      const slot = isOverflowed(tells[i]) ? this.#overflow.load(tells[i]) : tells[i];
      if (slot === FULL) return i;
      if (this.#isWorker) mailboxes.unreserve(tells[i + 1], tells[i + 2]);
      this.#unmark(slot);
      this.#inbox.deliver(slot);
    }
    return tells.length;
  }

  #unmark(slot: number): void {
    const { words } = this.#thread.view.custody;
    Frame.removeFlags(words, slot + SLOT_FRAME, FrameFlag.EMBARGOED);
    Frame.setHash(words, slot + SLOT_FRAME, NO_EMBARGO);
  }
}
