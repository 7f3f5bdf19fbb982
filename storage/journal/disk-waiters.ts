import { diskError } from "../../actors/thread/journal-error.ts";
import {
  isRetryLockFree,
  RetryLock,
  releaseRetryLock,
  tryRetryLock,
} from "../../actors/thread/retry-lock.ts";
import * as Frame from "../../mailbox/frame-fields.ts";
import { ENTRY_DATA, EntryKind, entryRoom, writeEntry } from "../../mailbox/journal-entry.ts";
import { JOURNAL_ERRNO, JOURNAL_STATE, JournalState } from "../../mailbox/layout.ts";
import type { Ring } from "../../mailbox/ring.ts";

/** A callback for when the ring is on disk up to a position. */
interface Waiting {
  /** Position in the ring; set when its cycle is committed. */
  position: number;
  readonly then: () => void;
  /** Called if the journal is failing; without it, the wait continues until the journal recovers. */
  readonly fail: ((error: Error) => void) | undefined;
  /** First words of the ring entries that are withdrawn before `fail` is called. */
  readonly entries?: readonly number[];
}

/** The error while the journal with these control words cannot be written; otherwise undefined. */
export function faultIn(control: Int32Array): Error | undefined {
  if (Atomics.load(control, JOURNAL_STATE) !== JournalState.FAILING) return undefined;
  return diskError(Atomics.load(control, JOURNAL_ERRNO));
}

/** The callbacks of one thread that wait until its ring is on disk. */
export class DiskWaiters {
  readonly #ring: Ring;
  readonly #control: Int32Array;
  /** Callbacks registered in the open cycle. */
  #open: Waiting[] = [];
  #waiting: Waiting[] = [];
  /** Entries must be withdrawn, but the writer held the retry lock at the last poll. */
  #isLockedOut = false;

  constructor(ring: Ring, control: Int32Array) {
    this.#ring = ring;
    this.#control = control;
  }

  get isEmpty(): boolean {
    return this.#waiting.length === 0 && this.#open.length === 0;
  }

  /** Whether the open cycle has added a callback. */
  get hasOpen(): boolean {
    return this.#open.length > 0;
  }

  /** Whether the writer has released the lock that kept the last {@link withdraw} from its work. */
  get isUnlocked(): boolean {
    return this.#isLockedOut && isRetryLockFree(this.#control);
  }

  /** Calls `then` when the open cycle's entries are on disk, or `fail` if the journal is failing. */
  add(then: () => void, fail: ((error: Error) => void) | undefined): void {
    this.#open.push({ position: 0, then, fail });
  }

  /** Like {@link add}, but first withdraws the `entries`, given by their first words, if it calls `fail`. */
  addWithdrawable(
    then: () => void,
    fail: (error: Error) => void,
    entries: readonly number[],
  ): void {
    this.#open.push({ position: 0, then, fail, entries });
  }

  /** Call after the commit: the open cycle's callbacks wait for everything that the ring has now. */
  commit(): void {
    const position = this.#ring.claimed;
    for (const each of this.#open) {
      each.position = position;
      this.#waiting.push(each);
    }
    this.#open = [];
  }

  /** Calls back those that wait for at most the position `synced`, and fails those that `fault` ends; returns how many. */
  settle(synced: number, fault: Error | undefined): number {
    let settled = 0;
    const kept: Waiting[] = [];
    const waiting = this.#waiting;
    this.#waiting = [];
    for (const each of waiting) {
      if (((each.position - synced) | 0) <= 0) each.then();
      else if (fault !== undefined && each.fail !== undefined && each.entries === undefined)
        each.fail(fault);
      else {
        kept.push(each);
        continue;
      }
      settled++;
    }
    this.#waiting = kept.concat(this.#waiting);
    return settled;
  }

  /** Withdraws the entries that the disk has refused and notifies their senders; returns how many. */
  withdraw(fault: Error | undefined): number {
    if (fault === undefined) {
      this.#isLockedOut = false;
      return 0;
    }
    const isWanted = this.#waiting.some(({ entries }) => entries !== undefined);
    this.#isLockedOut = isWanted && !tryRetryLock(this.#control, RetryLock.MAIN);
    if (!isWanted || this.#isLockedOut) return 0;
    // The writer may have succeeded since the last poll. It cannot retry while the lock is held.
    const isFailing = faultIn(this.#control) !== undefined;
    const { synced, words } = this.#ring;
    const isRefused = ({ entries, position }: Waiting): boolean =>
      isFailing && entries !== undefined && ((position - synced) | 0) > 0;
    const refused = this.#waiting.filter(isRefused);
    for (const word of refused.flatMap(({ entries }) => entries ?? [])) {
      // An entry that ends no message. It keeps its length, so the journal recovers only when such a message would fit.
      const length = Frame.length(words, word);
      words.fill(0, word + ENTRY_DATA, word + entryRoom(length) / 4);
      writeEntry(words, word, length, EntryKind.DONE, 0, 0);
    }
    releaseRetryLock(this.#control, RetryLock.MAIN);
    this.#waiting = this.#waiting.filter((each) => !isRefused(each));
    for (const { fail } of refused) fail?.(fault);
    return refused.length;
  }

  /** Fails all callbacks that can fail. They stay until {@link clear}. */
  failAll(error: Error): void {
    for (const { fail } of this.#waiting.concat(this.#open)) fail?.(error);
  }

  clear(): void {
    this.#waiting = [];
    this.#open = [];
  }
}
