import type { ThreadContext } from "../../../../actors/thread/context.ts";
import { pauseOn } from "../../../../base/platform/promises.ts";
import type { Scheduler } from "../../../../base/platform/scheduler.ts";

/** Polling interval, ms. */
const POLL_MS = 5;
/** Time for the watchdog to notice a hang, and for the worker's successor to start, ms. */
const REPLACEMENT_MS = 3_000;

/**
 * How long a move waits for a worker that does not respond, ms. The watchdog has ended its turn by then, with the sends that
 * the turn had not committed.
 */
export function stuckWorkerMs({ plan }: ThreadContext): number {
  return plan.watchdogMs + REPLACEMENT_MS;
}

/** Resolves when the threads have read what `sender` has put on its lanes so far, or have read none of it for {@link stuckWorkerMs}. */
export async function whenLanesRead(
  thread: ThreadContext,
  later: Scheduler,
  sender: number,
  isWanted: () => boolean,
): Promise<void> {
  const countUnread = thread.view.lanes.watchUnreadFrom(sender);
  let unread = countUnread();
  for (let stalledMs = 0; unread > 0 && stalledMs < stuckWorkerMs(thread) && isWanted();) {
    await pauseOn(later, POLL_MS);
    const left = countUnread();
    stalledMs = left < unread ? 0 : stalledMs + POLL_MS;
    unread = left;
  }
}
