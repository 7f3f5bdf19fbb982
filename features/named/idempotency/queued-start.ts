import type { NamedThread } from "../thread.ts";
import type { Transaction } from "../transaction.ts";

/**
 * Starts an action from the run queue, after its call has looked for a stored result. The lookups of a burst end
 * together, and their actions would otherwise run back to back, ahead of all other calls. Settles as `start` does, or
 * rejects with MESH_ACTION_ENDED.
 */
export function startInRunQueue(
  thread: NamedThread,
  transaction: Transaction,
  start: () => unknown,
): Promise<unknown> {
  return new Promise((resolve, reject) => {
    const step = (): void => {
      try {
        transaction.checkOpen();
        resolve(start());
      } catch (error) {
        reject(error);
      }
    };
    // The run queue does not carry the active span along, as a promise would.
    thread.turnRunner.continuations.add(transaction.cell, thread.spans.bound(step));
  });
}
