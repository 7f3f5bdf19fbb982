import { Fifo } from "../../mailbox/fifo.ts";
import { FRAME_BYTES, FrameFlag, framePriority, isMarkedTell } from "../../mailbox/frame.ts";
import * as Frame from "../../mailbox/frame-fields.ts";
import { Count, SLOT_FRAME } from "../../mailbox/layout.ts";
import { bytesOfFirstName, firstNameAt } from "../../mailbox/origin-id.ts";
import { isOverflowed, type MessageEntry } from "../../mailbox/overflow-store.ts";
import { FULL } from "../../mailbox/ring.ts";
import { bytesOfSends } from "../../mailbox/sent-digests.ts";
import type { Hooks } from "../hooks.ts";
import { DeadLetterCode } from "../sending/dead-letter-code.ts";
import type { MailboxOverflow } from "../sending/mailbox-overflow.ts";
import type { SendDeduplicator } from "../sending/send-deduplicator.ts";
import type { ThreadContext } from "../thread/context.ts";
import type { TimerTarget } from "../thread/timer-wheel.ts";
import type { DeadLetterRouter } from "./dead-letter-router.ts";
import { takeOvertaken } from "./overtaken-messages.ts";

/** Flags, shifted to their positions in a frame's type word. */
const TRACED = FrameFlag.TRACED << 16;
const NAMED = FrameFlag.NAMED << 16;

/** Messages of each sort that are dealt with per millisecond, so that a long backlog does not block the thread. */
const MESSAGES_A_STEP = 1024;

/** The collaborators of {@link ClosedMailboxes}. */
export interface ClosedMailboxesParts {
  readonly thread: ThreadContext;
  readonly hooks: Pick<Hooks, "cycle" | "inbox" | "journal" | "named">;
  readonly deduplicator: SendDeduplicator;
  readonly deadLetterRouter: DeadLetterRouter;
  readonly overflow: MailboxOverflow;
}

/** How far a thread has come with the messages that follow their agents. */
export interface ForwardingProgress {
  /** Those that had to wait and have left since the thread's start. */
  readonly forwarded: number;
  readonly waiting: number;
}

/** Disposes of the messages of agents that have ended or moved: they become dead letters, or follow their agent. */
export class ClosedMailboxes implements TimerTarget {
  readonly #parts: ClosedMailboxesParts;
  readonly #thread: ThreadContext;
  /** Messages for agents that have moved, in order. */
  readonly #leaving = new Fifo<MessageEntry>();
  /** References and their dead-letter codes, alternating. */
  readonly #dead = new Fifo<number>();
  #forwarded = 0;
  #isScheduled = false;

  constructor(parts: ClosedMailboxesParts) {
    this.#parts = parts;
    this.#thread = parts.thread;
    // The count of a lost worker would otherwise remain.
    this.#countForwarding();
  }

  get progress(): ForwardingProgress {
    return { forwarded: this.#forwarded, waiting: this.#leaving.length };
  }

  /** Forwards a message to its agent's current host, behind those that already wait. */
  forward(entry: MessageEntry): void {
    const { overflow } = this.#parts;
    if (this.#leaving.length === 0 && !isOverflowed(entry) && this.#forwardSlot(entry)) return;
    const stays = isOverflowed(entry) || overflow.mayStay(entry);
    this.#leaving.push(stays ? entry : overflow.put(entry));
    this.#countForwarding();
    this.#continueSoon();
  }

  /** Makes a message a dead letter: one in custody at once, and one in the overflow soon. */
  deadLetter(entry: MessageEntry, code: number): void {
    if (!isOverflowed(entry)) this.#parts.deadLetterRouter.deadLetter(entry, code);
    else if (code === DeadLetterCode.MESH_STOPPING) {
      if (this.#parts.deadLetterRouter.isLeftToNextStart(entry)) return;
      this.#parts.deadLetterRouter.abandon(entry);
      this.#thread.counters.counts[Count.IN_FLIGHT]--;
    } else {
      this.#dead.push(entry);
      this.#dead.push(code);
      this.#continueSoon();
    }
  }

  /** Makes dead letters of what a takeover has overtaken in the mailboxes of the halted agents from `from` up to `to`. */
  dropOvertaken(from: number, to: number): void {
    for (let agent = from; agent < to; agent++)
      for (const entry of takeOvertaken(this.#thread, agent))
        this.deadLetter(entry, DeadLetterCode.OVERTAKEN);
  }

  onTimer(): void {
    const { overflow, deadLetterRouter } = this.#parts;
    this.#isScheduled = false;
    for (let i = 0; i < MESSAGES_A_STEP && this.#leaving.length > 0 && this.#forwardFirst(); i++);
    this.#countForwarding();
    // Main lists every stored letter, so they are made no faster than it takes them.
    for (let i = 0; i < MESSAGES_A_STEP && this.#dead.length > 0; i++) {
      const slot = deadLetterRouter.waiting > 0 ? FULL : overflow.load(this.#dead.at(0) as number);
      if (slot === FULL) break;
      this.#dead.shift();
      deadLetterRouter.deadLetter(slot, this.#dead.shift() as number);
    }
    if (this.#leaving.length + this.#dead.length > 0) this.#continueSoon();
  }

  #countForwarding(): void {
    this.#thread.counters.counts[Count.FORWARDING] = this.#leaving.length;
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
    this.#forwarded++;
    return true;
  }

  /** Forwards a message in custody to the thread that now hosts its target, and releases it here. False if the lane is full. */
  #forwardSlot(slot: number): boolean {
    const { hooks } = this.#parts;
    hooks.named?.readdress(slot);
    const { view, counters } = this.#thread;
    const { words, bytes } = view.custody;
    const at = slot + SLOT_FRAME;
    const type = Frame.type(words, at);
    const threadId = view.placement[Frame.target(words, at)];
    const lane = (framePriority(type) === 3 ? view.lanes.urgentTo : view.lanes.bulkTo)[threadId];
    const trail = this.#trailOf(slot);
    const own =
      trail === undefined ? Frame.length(words, at) : FRAME_BYTES + Frame.payload(words, at);
    const length = own + (trail?.length ?? 0);
    const word = lane?.tryClaim(length) ?? FULL;
    if (lane === undefined || word === FULL) return false;
    hooks.journal?.flush?.addSlot(slot);
    const { draft } = lane;
    draft.bytes.set(bytes.subarray(at * 4, at * 4 + own), word * 4);
    if (trail !== undefined) {
      draft.bytes.set(trail, word * 4 + own);
      Frame.setLength(draft.words, word, length);
      Frame.setType(draft.words, word, (type & ~TRACED) | NAMED);
    }
    this.#thread.dirty = true;
    counters.counts[Count.SENT]++;
    counters.counts[Count.HANDLED]++;
    // The next holder acknowledges the message and finishes it in the journal.
    const mark = isMarkedTell(type) ? FrameFlag.MARKED : 0;
    Frame.clearFlags(words, at, FrameFlag.RECEIPT | FrameFlag.DURABLE | mark);
    hooks.cycle.finish(slot, true);
    return true;
  }

  /** The trailer for a message whose turn was open here and had made durable sends: their digests and the origin id. */
  #trailOf(slot: number): Uint8Array | undefined {
    const sent = this.#parts.deduplicator.sentDigestsOf(slot);
    if (sent.length === 0) return undefined;
    const { view, plan } = this.#thread;
    const room = plan.maxPayloadBytes - Frame.payload(view.custody.words, slot + SLOT_FRAME);
    const name = firstNameAt(view.custody, slot + SLOT_FRAME);
    return Buffer.concat([bytesOfSends(sent, room), bytesOfFirstName(name)]);
  }

  #continueSoon(): void {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    this.#thread.wheel.schedule(this.#thread.nowMs + 1, this, 0);
  }
}
