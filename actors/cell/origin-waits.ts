/**
 * A turn may begin before the turn that sent or scheduled its message is on disk. If a crash loses both, the message is
 * made again with another `originId`. So code that reads that id waits for the disk, and other code does not.
 */
import { FrameFlag } from "../../mailbox/frame.ts";
import * as Frame from "../../mailbox/frame-fields.ts";
import { SLOT_FRAME } from "../../mailbox/layout.ts";
import type { JournalHooks } from "../hooks.ts";
import type { ThreadContext } from "../thread/context.ts";
import { isOutside } from "../thread/message-id.ts";

/** Delay before the journal's ring is tried again, ms. */
const RETRY_MS = 1;

/** Which code reads `originId`, and which messages of one thread no crash can undo any more. */
export class OriginWaits {
  readonly #thread: ThreadContext;
  readonly #journal: Pick<JournalHooks, "onDisk" | "includeOtherThreads">;
  /** By handler or action: whether it reads the id. Its first message waits in any case. */
  readonly #readers = new WeakMap<object, boolean>();
  /** The messages below this rank are on disk, with all that led to them. */
  #safeRank = 0;

  constructor(
    thread: ThreadContext,
    journal: Pick<JournalHooks, "onDisk" | "includeOtherThreads">,
  ) {
    this.#thread = thread;
    this.#journal = journal;
  }

  noteRead(code: object): void {
    this.#readers.set(code, true);
  }

  /** Whether an agent has sent the message in `slot` durably, and the disk may lack that. */
  isUnsafe(slot: number): boolean {
    const { custody, topology } = this.#thread.view;
    const at = slot + SLOT_FRAME;
    return (
      Frame.has(custody.words, at, FrameFlag.DURABLE) &&
      custody.rankOf(slot) >= this.#safeRank &&
      !isOutside(topology, Frame.source(custody.words, at))
    );
  }

  /** Whether `code`, a function or an object of functions, has to {@link wait} for an unsafe message. */
  mayRead(code: object): boolean {
    return this.#readers.get(code) !== false;
  }

  /** Calls `then` when all messages so far are safe. `code` is about to get its first one, or reads the id. */
  wait(code: object | undefined, then: () => void): void {
    const { view, wheel, nowMs } = this.#thread;
    if (!this.#journal.includeOtherThreads()) {
      wheel.schedule(nowMs + RETRY_MS, { onTimer: () => this.wait(code, then) }, 0);
      return;
    }
    const rank = view.custody.nextRank;
    this.#journal.onDisk(() => {
      this.#safeRank = Math.max(this.#safeRank, rank);
      // It may read the id only for some messages.
      if (code !== undefined && !this.#readers.has(code))
        this.#readers.set(code, [code, ...Object.values(code)].some(namesOriginId));
      then();
    });
    this.#thread.nudge();
  }
}

function namesOriginId(code: unknown): boolean {
  return typeof code === "function" && String(code).includes("originId");
}
