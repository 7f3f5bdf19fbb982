/** Retries the operations of a run that have failed with a temporary runtime error. */
import { retryDelayMs } from "../../thread.ts";
import type { Wait } from "../operation.ts";
import type { Run } from "../run.ts";
import { idleUntil } from "../sleeps.ts";
import { isChildTrouble, isTrouble } from "../trouble.ts";

/**
 * Delay of a retry while the mesh is stopping, ms. The run is suspended meanwhile, so the retry happens after the next
 * start.
 */
const AFTER_STOP_MS = 1000;

/** Resolves when it is time for the retry after `failures` earlier ones. Rejects if `wait` is interrupted. */
export function backOff(run: Run, wait: Wait, failures: number): Promise<void> {
  run.isHeldByStop ||= run.isMeshStopping;
  const delayMs = run.isMeshStopping ? AFTER_STOP_MS : retryDelayMs(failures);
  return idleUntil(run, wait, run.wallMs() + delayMs);
}

/**
 * Retries `request` for as long as it fails with a temporary runtime error, if the history is kept in rows. If
 * `isRepeatable`, it also retries when the request may already have arrived.
 */
export async function outlastTrouble<T>(
  run: Run,
  wait: Wait,
  request: () => Promise<T>,
  isRepeatable: boolean,
): Promise<T> {
  for (let failures = 0; ; failures++) {
    try {
      return await request();
    } catch (error) {
      // Only a run continues after a stop.
      const mayRetry = run.isRun || (run.storage.writesRows && !run.isMeshStopping);
      const isWanted = mayRetry && !run.transaction.isOver && wait.deliver === undefined;
      if (!isWanted || !(isRepeatable ? isChildTrouble : isTrouble)(run, error)) throw error;
    }
    await backOff(run, wait, failures);
  }
}
