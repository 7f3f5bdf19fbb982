/** Codes of temporary errors of the runtime ("trouble"). A run retries after these, and its action never sees them. */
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
/** Codes that a call gets from an agent that is being stopped. They count as temporary while the mesh stops. */
const CUT_OFF: readonly unknown[] = ["MESH_UNDELIVERABLE", "MESH_AGENT_FAILED", "MESH_TIMEOUT"];
/**
 * Delay of a retry while the mesh is stopping, ms. The run is suspended meanwhile, so the retry happens after the next
 * start.
 */
const AFTER_STOP_MS = 1000;

/** Whether the error of a call or request is a temporary error of the runtime. */
export function isTrouble(run: Run, error: unknown): boolean {
  const { code, message } = Object(error);
  // The called agent's node is stopping, even if this node is not.
  if (code === "MESH_UNDELIVERABLE" && String(message).endsWith(": mesh-stopping")) return true;
  return PASSING.includes(code) || (run.isMeshStopping && CUT_OFF.includes(code));
}

/**
 * Like {@link isTrouble}, for a read or a call with an idempotency key. Those are safe to resend even after
 * MESH_CALL_UNCERTAIN, because the agent's next node knows whether the call ran.
 */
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
 * Retries `request` for as long as it fails with a temporary runtime error, if the action is a run. If `isRepeatable`,
 * it also retries when the request may already have arrived.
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
