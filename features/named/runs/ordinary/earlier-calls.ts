/** What an action that runs again knows of the calls of its earlier attempts. */
import type { Wait } from "../operation.ts";
import type { Run } from "../run.ts";
import type { Entry } from "../stored/records.ts";

/** Whether an earlier attempt may have sent the call of `entry`. */
export function mayHaveSent({ storage, stored }: Run, entry: Entry): boolean {
  if (storage.custodyLog?.hasSent(entry) === true) return true;
  return storage.writesRows && stored?.entries.includes(entry) === true;
}

/**
 * Whether `wait` is such a call or task of an ordinary action. A cancellation has to wait for its outcome, or the action would
 * not undo a call that has had its effect.
 */
export function resumesCall(run: Run, { entry, operation }: Wait): boolean {
  // An operation without `adopt` is cancelled without waiting for its outcome.
  if (run.isRun || entry === undefined || operation.adopt === undefined) return false;
  return (entry.type === "call" || entry.assignedTo !== undefined) && mayHaveSent(run, entry);
}
