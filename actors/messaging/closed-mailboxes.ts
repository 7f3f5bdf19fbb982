import { Fifo } from "../../mailbox/fifo.ts";
import { Count } from "../../mailbox/layout.ts";
import { isOverflowed, type MessageEntry } from "../../mailbox/overflow-store.ts";
import { FULL } from "../../mailbox/ring.ts";
import type { Hooks } from "../hooks.ts";
import { DeadLetterCode } from "../sending/dead-letter-code.ts";
import type { MailboxOverflow } from "../sending/mailbox-overflow.ts";
import type { SendDeduplicator } from "../sending/send-deduplicator.ts";
import type { ThreadContext } from "../thread/context.ts";
import type { TimerTarget } from "../thread/timer-wheel.ts";
import type { DeadLetterRouter } from "./dead-letter-router.ts";
import { sendOn } from "./forward.ts";

/** Messages of each sort that are dealt with per millisecond, so that a long backlog does not block the thread. */
const MESSAGES_A_STEP = 1024;

/** The collaborators of {@link ClosedMailboxes}. */
export interface ClosedMailboxesParts {
  readonly thread: ThreadContext;
  readonly hooks: Pick<Hooks, "cycle" | "inbox" | "named">;
  readonly deduplicator: SendDeduplicator;
  readonly deadLetterRouter: DeadLetterRouter;
  readonly overflow: MailboxOverflow;
}

/** Disposes of the messages of agents that have ended or moved: they become dead letters, or follow their agent. */
export class ClosedMailboxes implements TimerTarget {
  readonly #parts: ClosedMailboxesParts;
  readonly #thread: ThreadContext;
  /** Messages for agents that have moved, in order. */
  readonly #leaving = new Fifo<MessageEntry>();
  /** References and their dead-letter codes, alternating. */
  readonly #dead = new Fifo<number>();
  #isScheduled = false;

  constructor(parts: ClosedMailboxesParts) {
    this.#parts = parts;
    this.#thread = parts.thread;
  }

  /** Forwards a message to its agent's current host, behind those that already wait. */
  forward(entry: MessageEntry): void {
    const { overflow } = this.#parts;
    if (this.#leaving.length === 0 && !isOverflowed(entry) && this.#forwardSlot(entry)) return;
    const stays = isOverflowed(entry) || overflow.mayStay(entry);
    this.#leaving.push(stays ? entry : overflow.put(entry));
    this.#continueSoon();
  }

  /** Makes a message a dead letter: one in custody at once, and one in the overflow soon. */
  deadLetter(entry: MessageEntry, code: number): void {
    if (!isOverflowed(entry)) this.#parts.deadLetterRouter.deadLetter(entry, code);
    else if (code === DeadLetterCode.MESH_STOPPING) {
      this.#parts.deadLetterRouter.abandon(entry);
      this.#thread.counters.counts[Count.IN_FLIGHT]--;
    } else {
      this.#dead.push(entry);
      this.#dead.push(code);
      this.#continueSoon();
    }
  }

  onTimer(): void {
    const { overflow, deadLetterRouter } = this.#parts;
    this.#isScheduled = false;
    for (let i = 0; i < MESSAGES_A_STEP && this.#leaving.length > 0 && this.#forwardFirst(); i++);
    // Main lists every stored letter, so they are made no faster than it takes them.
    for (let i = 0; i < MESSAGES_A_STEP && this.#dead.length > 0; i++) {
      const slot = deadLetterRouter.waiting > 0 ? FULL : overflow.load(this.#dead.at(0) as number);
      if (slot === FULL) break;
      this.#dead.shift();
      deadLetterRouter.deadLetter(slot, this.#dead.shift() as number);
    }
    if (this.#leaving.length + this.#dead.length > 0) this.#continueSoon();
  }

  #forwardFirst(): boolean {
    const { view } = this.#thread;
    const entry = this.#leaving.at(0) as MessageEntry;
    const slot = isOverflowed(entry) ? this.#parts.overflow.load(entry) : entry;
    if (slot === FULL) return false;
    this.#leaving.replaceFirst(slot);
    // The agent may have moved back meanwhile.
    if (view.placement[view.custody.targetOf(slot)] === view.thread) {
      this.#parts.hooks.named?.readdress(slot);
      this.#parts.hooks.inbox.deliver(slot);
    } else if (!this.#forwardSlot(slot)) return false;
    this.#leaving.shift();
    return true;
  }

  #forwardSlot(slot: number): boolean {
    const { hooks, deduplicator } = this.#parts;
    hooks.named?.readdress(slot);
    return sendOn(this.#thread, hooks, deduplicator, slot);
  }

  #continueSoon(): void {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    this.#thread.wheel.schedule(this.#thread.nowMs + 1, this, 0);
  }
}
