/** Codes of temporary errors of the runtime ("trouble"). A run retries after these, and its action never sees them. */
import { isUndecided } from "../calls/undecided-errors.ts";

/** What this file needs of a `Run`. */
interface TroubledRun {
  readonly isMeshStopping: boolean;
}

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

/** Whether the error of a call or request is a temporary error of the runtime. */
export function isTrouble(run: TroubledRun, error: unknown): boolean {
  const { code } = Object(error);
  return PASSING.includes(code) || (run.isMeshStopping && CUT_OFF.includes(code));
}

/**
 * Like {@link isTrouble}, for a read or a call with an idempotency key. Those are safe to resend even after
 * MESH_CALL_UNCERTAIN, because the agent's next node knows whether the call ran.
 */
export function isChildTrouble(run: TroubledRun, error: unknown): boolean {
  return (
    isTrouble(run, error) || (Object(error).code === "MESH_CALL_UNCERTAIN" && !isUndecided(error))
  );
}
