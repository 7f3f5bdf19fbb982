/** When a run that only waits must continue. All times are ms since the epoch. */
import type { Run } from "../run.ts";

/** Undefined unless the run only waits for a time. */
export function idleUntilMsOf(run: Run): number | undefined {
  return run.transaction.waits.open > 0 ? undefined : wakeMsFor(run, run.history.idleUntilMs());
}

/**
 * Like {@link idleUntilMsOf}, for a run that also awaits calls, if `blocks` is true for one of their agents. It asks for
 * the calls again at `retryMs`.
 */
export function blockedUntilMsOf(
  run: Run,
  retryMs: number,
  blocks: (agent: string) => boolean,
): number | undefined {
  if (run.children.openAsks !== run.transaction.waits.open) return undefined;
  let isBlocked = false;
  const untilMs = run.history.idleUntilMs(({ entry }) => {
    if (entry?.type !== "call" || entry.child === undefined) return undefined;
    isBlocked ||= blocks(entry.child.agent);
    return entry.isStopping ? retryMs : Math.min(retryMs, entry.dueMs ?? retryMs);
  });
  return isBlocked ? wakeMsFor(run, untilMs) : undefined;
}

function wakeMsFor(run: Run, untilMs: number | undefined): number | undefined {
  const { isPastDeadline, deadlineAtMs = Number.POSITIVE_INFINITY } = run.transaction.waits;
  if (untilMs === undefined || isPastDeadline) return undefined;
  return Math.min(untilMs, deadlineAtMs, run.interruptDueMs);
}
