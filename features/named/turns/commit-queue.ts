import { Fifo } from "../../../mailbox/fifo.ts";
import type { NamedThread } from "../thread.ts";

/** Calls `attempt` now, and then whenever it is first in the queue, until it returns true. */
export type EnqueueCommit = (attempt: () => boolean) => void;

/**
 * The commits that wait for the disk, in order, so that small ones do not keep a large one out. The journal drains
 * without any turn, so this wait cannot be part of a deadlock.
 */
export function commitQueue(thread: NamedThread): EnqueueCommit {
  let attempts = new Fifo<() => boolean>();

  function poll(): void {
    while (attempts.at(0)?.() === true) attempts.shift();
    // If the disk is failing, try every waiting commit, so that all their callers get the error at once.
    if (thread.journal?.fault !== undefined) {
      const waiting = attempts.toArray();
      attempts = new Fifo();
      for (const attempt of waiting) if (!attempt()) attempts.push(attempt);
    }
    if (attempts.length > 0) thread.later(1, poll);
  }

  return function add(attempt) {
    if (attempt()) return;
    attempts.push(attempt);
    if (attempts.length === 1) thread.later(1, poll);
  };
}
