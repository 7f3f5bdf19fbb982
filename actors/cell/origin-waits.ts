/**
 * A turn may begin before the turn that sent or scheduled its message is on disk. If a crash loses both, the message is
 * made again with another `originId`. So code that reads that id waits for the disk, and other code does not. On several
 * nodes a takeover does the same to what the shared store lacks, so that code waits for the store too.
 */
import { FrameFlag, isMarkedTell } from "../../mailbox/frame.ts";
import * as Frame from "../../mailbox/frame-fields.ts";
import { CONTROL_LEASE_END_F64, SLOT_FRAME } from "../../mailbox/layout.ts";
import type { JournalHooks } from "../hooks.ts";
import type { ThreadContext } from "../thread/context.ts";
import { isCopyBehind, needsCopy } from "../thread/journal-memory.ts";
import { isOutside } from "../thread/message-id.ts";

/** Delay before the journal's ring is tried again, ms. */
const RETRY_MS = 1;

/** Polling interval of the waits that depend on the shared store, ms. */
const COPY_POLL_MS = 20;

/** A handler or an action. */
interface Reader {
  readonly namesId: boolean;
  /** Undefined until its first message, which waits for the disk in any case. */
  readsId: boolean | undefined;
}

/** Which code reads `originId`, and which messages of one thread no crash can undo any more. */
export class OriginWaits {
  readonly #thread: ThreadContext;
  readonly #journal: Pick<JournalHooks, "onDisk" | "includeOtherThreads">;
  /** The journal's control words. */
  readonly #control: Int32Array;
  readonly #byCode = new WeakMap<object, Reader>();
  /** Each marked tell asks for its handler, which is mostly that of the one before. */
  #lastCode: object | undefined = undefined;
  #lastReader: Reader | undefined = undefined;
  /** The messages below this rank are on disk, with all that led to them. */
  #safeRank = 0;
  /** The waits that are over once the shared store has what is on disk. */
  readonly #uncopied: { readonly rank: number; readonly then: () => void }[] = [];
  readonly #copyTimer = { onTimer: (): void => this.#pollCopy() };

  constructor(
    thread: ThreadContext,
    journal: Pick<JournalHooks, "onDisk" | "includeOtherThreads">,
    control: Int32Array,
  ) {
    this.#control = control;
    this.#thread = thread;
    this.#journal = journal;
  }

  noteRead(code: object): void {
    this.#readerOf(code).readsId = true;
  }

  /** Whether an agent has sent the message in `slot` as a durable or a marked one, and the disk may lack that. */
  isUnsafe(slot: number): boolean {
    const { custody, topology } = this.#thread.view;
    const at = slot + SLOT_FRAME;
    return (
      (Frame.has(custody.words, at, FrameFlag.DURABLE) || isMarkedTell(custody.typeOf(slot))) &&
      custody.rankOf(slot) >= this.#safeRank &&
      !isOutside(topology, Frame.source(custody.words, at))
    );
  }

  /**
   * Whether `code`, a function or an object of functions, has to {@link wait} for an unsafe message. With `isTried`, it has
   * had other messages, and its first one need not wait to show whether it reads the id.
   */
  mayRead(code: object, isTried = false): boolean {
    if (code !== this.#lastCode) {
      this.#lastReader = this.#readerOf(code);
      this.#lastCode = code;
    }
    const { readsId, namesId } = this.#lastReader as Reader;
    return readsId ?? (namesId || !isTried);
  }

  /**
   * Calls `then` when all messages so far are safe. `code` is about to get its first one, or reads the id. Code that is not
   * known to read it waits only for the disk, and only while the node has its lease, so that an outage of the shared store
   * does not stop it.
   */
  wait(code: object | undefined, then: () => void): void {
    const { view, wheel, nowMs } = this.#thread;
    if (!this.#journal.includeOtherThreads()) {
      wheel.schedule(nowMs + RETRY_MS, { onTimer: () => this.wait(code, then) }, 0);
      return;
    }
    const rank = view.custody.nextRank;
    const reader = code === undefined ? undefined : this.#readerOf(code);
    let isOver = false;
    const end = (isOnDisk: boolean): void => {
      if (isOver) return;
      isOver = true;
      // It may read the id only for some messages.
      if (reader !== undefined) reader.readsId ??= reader.namesId;
      if (isOnDisk && !isCopyBehind(this.#control)) this.#release(rank, then);
      else if (reader?.readsId !== true) then();
      else if (!isOnDisk) this.wait(code, then);
      else if (this.#uncopied.push({ rank, then }) === 1) this.#pollCopy();
    };
    this.#journal.onDisk(() => end(true));
    // In an outage the journal's writer may wait for the store, and report nothing as on disk.
    const watchLease = (): void => {
      if (isOver) return;
      const { nowMs } = this.#thread;
      if (view.threadDoubles[0][CONTROL_LEASE_END_F64] <= nowMs) end(false);
      else wheel.schedule(nowMs + COPY_POLL_MS, { onTimer: watchLease }, 0);
    };
    if (reader?.readsId === undefined && reader?.namesId === false && needsCopy(this.#control))
      wheel.schedule(nowMs + COPY_POLL_MS, { onTimer: watchLease }, 0);
    this.#thread.nudge();
  }

  #pollCopy(): void {
    const { wheel, nowMs } = this.#thread;
    if (isCopyBehind(this.#control)) wheel.schedule(nowMs + COPY_POLL_MS, this.#copyTimer, 0);
    else for (const { rank, then } of this.#uncopied.splice(0)) this.#release(rank, then);
  }

  #release(rank: number, then: () => void): void {
    this.#safeRank = Math.max(this.#safeRank, rank);
    then();
  }

  #readerOf(code: object): Reader {
    const known = this.#byCode.get(code);
    if (known !== undefined) return known;
    const functions = [code, ...Object.values(code)].filter((each) => typeof each === "function");
    const reader = { namesId: functions.join().includes("originId"), readsId: undefined };
    this.#byCode.set(code, reader);
    return reader;
  }
}
