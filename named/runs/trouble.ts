/** Errors that come from the runtime and pass. A run waits them out instead of getting them. */
import { retryDelayMs } from "../thread.ts";
import type { Wait } from "./history.ts";
import type { Run } from "./run.ts";
import { idleUntil } from "./sleeps.ts";

const PASSING: readonly unknown[] = [
  "MESH_STOPPED",
  "MESH_FROZEN",
  "MESH_STORE",
  "MESH_STORE_FENCED",
  "MESH_JOURNAL_DISK",
  "MESH_SECTOR_SILENT",
  "MESH_NODE_SILENT",
];
/** What a call gets from an agent that is being stopped. */
const CUT_OFF: readonly unknown[] = ["MESH_UNDELIVERABLE", "MESH_AGENT_FAILED", "MESH_TIMEOUT"];
/** While the mesh stops, a retry is left to the next start. It is due this much later, ms. */
const AFTER_STOP_MS = 1000;

/** Whether an error of a call or request is the runtime's trouble. */
export function isTrouble(run: Run, error: unknown): boolean {
  const { code, message } = Object(error);
  // The called agent's node stops, which need not be this one.
  if (code === "MESH_UNDELIVERABLE" && String(message).endsWith(": mesh-stopping")) return true;
  return PASSING.includes(code) || (run.isMeshStopping && CUT_OFF.includes(code));
}

/** Whether a read or a keyed message is resent after this error. After a node's loss, the agent's next node knows its state. */
export function isChildTrouble(run: Run, error: unknown): boolean {
  return isTrouble(run, error) || Object(error).code === "MESH_CALL_UNCERTAIN";
}

/** Resolves when it is time for the retry after `failures` earlier ones. Rejects if `wait` is interrupted. */
export function backOff(run: Run, wait: Wait, failures: number): Promise<void> {
  run.isHeldByStop ||= run.isMeshStopping;
  const delayMs = run.isMeshStopping ? AFTER_STOP_MS : retryDelayMs(failures);
  return idleUntil(run, wait, run.wallMs() + delayMs);
}

/**
 * Repeats `request` for as long as it fails with the runtime's trouble, if the action is a run. One that
 * `isRepeatable` is also repeated if it may have arrived.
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
      const isWanted = run.isRun && !run.transaction.isOver && wait.deliver === undefined;
      if (!isWanted || !(isRepeatable ? isChildTrouble : isTrouble)(run, error)) throw error;
    }
    await backOff(run, wait, failures);
  }
}
