/**
 * `ctx.now()`. The clock is read at most once between two outcomes of a history, and that reading is stored with the
 * earlier outcome. So a replay gets the same dates, however often the code asks for them.
 *
 * A retry gets a new date, unless a step or call has followed the earlier reading.
 */

import { wallNowMs } from "../../../base/platform/clock.ts";
import type { Transaction } from "../transaction.ts";
import { firstDates } from "./first-values.ts";
import type { Run } from "./run.ts";
import { currentHistory } from "./steps.ts";

/** The date that the running code sees in every attempt of its action, ms since the epoch. Throws MESH_ACTION_ENDED. */
export function dateOf(transaction: Transaction): number {
  transaction.checkOpen();
  const run = transaction.run as Run | undefined;
  if (run?.isRecorded) return currentHistory(run).dateMs();
  const nowMs = Math.round(wallNowMs(transaction.cell.clock));
  // A stream and a `prepare` are never replayed.
  if (run !== undefined || transaction.signal !== undefined) return nowMs;
  if (!firstDates.has(transaction)) firstDates.set(transaction, nowMs);
  return firstDates.get(transaction) as number;
}

/**
 * The date from which a delay of `ctx.schedule` counts, ms since the epoch. Outside a run that is the present, but the
 * date is noted anyway, because the call may still become a run.
 */
export function delayStartOf(transaction: Transaction): number {
  const dateMs = dateOf(transaction);
  // A run's dates are rounded, but calls with equal delays must keep their order.
  if ((transaction.run as Run | undefined)?.isRun)
    return Math.max(dateMs, transaction.delayStartMs ?? 0);
  transaction.delayStartMs = wallNowMs(transaction.cell.clock);
  return transaction.delayStartMs;
}
