/**
 * While the journal is failing, its writer retries what is in the rings and main withdraws its messages from there.
 * This lock makes them take turns, so a message is either written or withdrawn. Neither side ever blocks on it.
 */
import { JOURNAL_RETRY_LOCK } from "../../mailbox/layout.ts";

/** The lock's possible holders. */
export const RetryLock = { FREE: 0, WRITER: 1, MAIN: 2 } as const;

/** Takes the lock in the journal's control words; false when the other side has it. */
export function tryRetryLock(control: Int32Array, holder: number): boolean {
  return (
    Atomics.compareExchange(control, JOURNAL_RETRY_LOCK, RetryLock.FREE, holder) === RetryLock.FREE
  );
}

/** Releases the lock if `holder` has it. */
export function releaseRetryLock(control: Int32Array, holder: number): void {
  Atomics.compareExchange(control, JOURNAL_RETRY_LOCK, holder, RetryLock.FREE);
}

/** True when neither side has the lock. */
export function isRetryLockFree(control: Int32Array): boolean {
  return Atomics.load(control, JOURNAL_RETRY_LOCK) === RetryLock.FREE;
}
