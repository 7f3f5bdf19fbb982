import { FRAME_BYTES } from "../../mailbox/frame.ts";
import type { MessageName } from "../../mailbox/journal-entry.ts";
import type { JournalHooks } from "../hooks.ts";
import type { ThreadContext } from "../thread/context.ts";
import type { WaitingSend } from "./send-backlog.ts";

/**
 * Bytes for one thread's agents that may be in the journal and not delivered yet. They have passed the mailbox limit,
 * like the messages on a lane, so this is how far a mailbox can exceed it.
 */
const MAX_UNDELIVERED_BYTES = 256 * 1024;

/** How far a message has come on its way to the disk. */
export type WriteAheadState = "unwritten" | "writing" | "confirming" | "written" | "rejected";

/**
 * Calls `then` with true once no other node can replay the same dead letter as the journaled message `replay`, and with
 * false if another node has taken the letter or the message.
 */
export type ConfirmReplay = (replay: MessageName, then: (isOwn: boolean) => void) => void;

/** A stored dead letter that is being replayed. One journal transaction ends it and begins the new message. */
export interface Replaced extends MessageName {
  /** Set once that transaction is on disk. */
  isGone: boolean;
  /** On a mesh of several nodes, the message is not delivered before this has confirmed it. */
  readonly confirm?: ConfirmReplay | undefined;
}

/**
 * Durable messages from outside the mesh go to disk before they go to their agent, so one that the disk refuses has had
 * no effect and can be rejected. They wait in the outbox's backlog meanwhile, which keeps later messages behind them.
 * Messages from agents are different: they belong to their turn's transaction, and are never rejected later.
 */
export class WriteAhead {
  /** The journal has settled some of them since the backlog was last retried. */
  hasUpdates = false;
  /** Set while a stored dead letter is sent again. */
  replacing: Replaced | undefined;
  readonly #thread: ThreadContext;
  readonly #journal: JournalHooks;
  /** By queue of the backlog: messages that are not in the journal yet. Later ones must not get there first. */
  readonly #unwritten = new Map<number, number>();
  /** By thread: bytes of the messages that are in the journal and still wait here. */
  readonly #undelivered: number[];

  constructor(thread: ThreadContext, journal: JournalHooks) {
    this.#thread = thread;
    this.#journal = journal;
    this.#undelivered = new Array(thread.plan.threads).fill(0);
  }

  /** Takes charge of a new entry of the backlog; true when no earlier one of its queue is still unwritten. */
  add(entry: WaitingSend): boolean {
    entry.ahead = "unwritten";
    entry.replaces = this.replacing;
    return this.#countUnwritten(entry, 1) === 1;
  }

  /** Hands an unwritten entry to the journal; false if there is no space. Overwrites the codec's scratch buffer. */
  write(entry: WaitingSend): boolean {
    const { header, bytes, length, replaces } = entry;
    const { codec, view } = this.#thread;
    const thread = view.placement[header.target];
    if (this.#undelivered[thread] >= MAX_UNDELIVERED_BYTES) return false;
    codec.adopt(bytes, length);
    const written = (): void => {
      entry.ahead = "written";
      if (replaces !== undefined) replaces.isGone = true;
      if (entry.isLeft === true) entry.receipt?.settle("accepted");
      else if (replaces?.confirm !== undefined) this.#confirm(entry, replaces.confirm);
      this.hasUpdates = true;
    };
    const rejected = (error: Error): void => {
      entry.ahead = "rejected";
      entry.receipt?.fail(error);
      this.hasUpdates = true;
    };
    if (!this.#journal.acceptOrWithdraw(header, length, replaces, written, rejected)) return false;
    entry.ahead = "writing";
    entry.thread = thread;
    this.#undelivered[thread] += FRAME_BYTES + length;
    this.#countUnwritten(entry, -1);
    return true;
  }

  #confirm(entry: WaitingSend, confirm: ConfirmReplay): void {
    const name = { origin: entry.header.operation, sequence: entry.header.sequence };
    entry.ahead = "confirming";
    confirm(name, (isOwn) => {
      if (entry.isLeft === true) return;
      entry.ahead = isOwn ? "written" : "rejected";
      this.hasUpdates = true;
      this.#thread.nudge();
      if (isOwn) return;
      this.#journal.handOver(name);
      entry.receipt?.settle("dropped");
    });
  }

  /** The entry leaves the backlog. */
  release(entry: WaitingSend): void {
    if (entry.ahead === "unwritten") this.#countUnwritten(entry, -1);
    else this.#undelivered[entry.thread as number] -= FRAME_BYTES + entry.length;
  }

  /** The mesh stops with the entry in the journal: it is accepted when on disk, and delivered at the next start. */
  leaveToNextStart(entry: WaitingSend): void {
    entry.isLeft = true;
    if (entry.ahead !== "writing") entry.receipt?.settle("accepted");
  }

  #countUnwritten({ queue }: WaitingSend, change: number): number {
    const count = (this.#unwritten.get(queue) ?? 0) + change;
    if (count === 0) this.#unwritten.delete(queue);
    else this.#unwritten.set(queue, count);
    return count;
  }
}
