import type { JournalHooks } from "../../../../actors/hooks.ts";
import type { ThreadContext } from "../../../../actors/thread/context.ts";
import {
  journalControl,
  journalRing,
  requestWrite,
} from "../../../../actors/thread/journal-memory.ts";
import type { JournalPlan } from "../../../../actors/thread/memory.ts";
import type { Ring } from "../../../../mailbox/ring.ts";

/** Polling interval for journal progress, ms. */
const POLL_MS = 1;
/** Polling interval while replication is behind, which may last a while, ms. */
const UNCOPIED_POLL_MS = 10;

/**
 * Holds back durable sends to other nodes until the server's copy of the journal records them. Otherwise, if this node
 * lost the sector, the turn would be repeated elsewhere and send the message again under another name. Later sends of
 * the same agent queue behind. Acknowledgements of other nodes' durable messages also wait for the copy.
 */
export class AwaitingJournal {
  readonly #thread: ThreadContext;
  readonly #journal: JournalHooks;
  readonly #rings: readonly Ring[];
  readonly #onWritten: (id: number) => void;
  readonly #isCopied: () => boolean;
  readonly #acknowledgements: (() => void)[] = [];
  /**
   * Waiting messages, as flat pairs of message id and sender. `#awaited` waits until the workers' journal rings are
   * written to disk up to the positions in `#tails`. `#next` holds the messages added since those positions were taken.
   */
  #awaited: number[] = [];
  #next: number[] = [];
  readonly #tails: Int32Array;
  /** By sender: the number of waiting messages. */
  readonly #waiting = new Map<number, number>();
  readonly #timer = { onTimer: (): void => this.#poll() };

  /**
   * `isCopied` says whether the server's copy of the journal has everything that is on this node's disk. `onWritten` is
   * called with a message's id when the message may be sent.
   */
  constructor(
    thread: ThreadContext,
    journal: JournalHooks,
    isCopied: () => boolean,
    onWritten: (id: number) => void,
  ) {
    this.#isCopied = isCopied;
    const { plan } = thread;
    this.#thread = thread;
    this.#journal = journal;
    this.#onWritten = onWritten;
    this.#rings = Array.from({ length: plan.threads - 1 }, (_, worker) =>
      journalRing(plan.journal as JournalPlan, worker + 1),
    );
    this.#tails = new Int32Array(this.#rings.length);
  }

  /** Whether the server may lack something that a worker has journaled. */
  get isBehind(): boolean {
    return this.#rings.some(({ tail, synced }) => tail !== synced) || !this.#isCopied();
  }

  /** Whether the agent in a row runs on this node, and may know of a change that the server lacks. */
  isAhead(agent: number): boolean {
    const { placement, markedIn } = this.#thread.view;
    const worker = placement[agent];
    return worker > 0 && markedIn[agent] > this.#rings[worker - 1].syncedCycle;
  }

  /**
   * Holds a message back if it must wait, and returns whether it did. It must wait if `isOfTurn` is true (a takeover
   * could undo the turn that sent it, or what it shows), or if an earlier message of the same sender is waiting.
   */
  keeps(id: number, sender: number, isOfTurn: boolean): boolean {
    const waiting = this.#waiting.get(sender);
    if (!isOfTurn && waiting === undefined) return false;
    if (this.#isIdle) this.#pollLater();
    this.#waiting.set(sender, (waiting ?? 0) + 1);
    this.#next.push(id, sender);
    return true;
  }

  /** Forgets the waiting messages, so that {@link keeps} can take them again in another order. */
  forgetMessages(): void {
    this.#awaited = [];
    this.#next = [];
    this.#waiting.clear();
  }

  /** Calls `acknowledge` once the server's copy of the journal has everything that is on this node's disk now. */
  whenCopied(acknowledge: () => void): void {
    if (this.#acknowledgements.length === 0 && this.#isCopied()) {
      acknowledge();
      return;
    }
    if (this.#isIdle) this.#pollLater();
    this.#acknowledgements.push(acknowledge);
  }

  get #isIdle(): boolean {
    return this.#waiting.size === 0 && this.#acknowledgements.length === 0;
  }

  #poll(): void {
    if (!this.#isCopied()) {
      this.#pollLater(UNCOPIED_POLL_MS);
      return;
    }
    for (const acknowledge of this.#acknowledgements.splice(0)) acknowledge();
    this.#release();
    if (this.#awaited.length === 0) {
      [this.#awaited, this.#next] = [this.#next, this.#awaited];
      for (const [i, ring] of this.#rings.entries()) this.#tails[i] = ring.tail;
      this.#release();
    }
    if (!this.#isIdle) this.#pollLater();
  }

  #release(): void {
    const isBehind = (ring: Ring, i: number): boolean => ((this.#tails[i] - ring.synced) | 0) > 0;
    // If the journal has failed, do not wait.
    if (this.#rings.some(isBehind) && this.#journal.fault === undefined) {
      // Marked tells ask for no write themselves.
      if (this.#awaited.length > 0)
        requestWrite(journalControl(this.#thread.plan.journal as JournalPlan));
      return;
    }
    const awaited = this.#awaited;
    for (let at = 0; at < awaited.length; at += 2) {
      const sender = awaited[at + 1];
      const left = (this.#waiting.get(sender) as number) - 1;
      if (left === 0) this.#waiting.delete(sender);
      else this.#waiting.set(sender, left);
      this.#onWritten(awaited[at]);
    }
    awaited.length = 0;
  }

  #pollLater(ms = POLL_MS): void {
    const { wheel, nowMs } = this.#thread;
    wheel.schedule(nowMs + ms, this.#timer, 0);
  }
}
