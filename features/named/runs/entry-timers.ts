import type { RunEntryType } from "../../../base/api/named/runs.ts";
import type { Entry } from "./stored/records.ts";

/** Whether an operation only waits, and so can start without an id or a write. */
export function isTimer(type: RunEntryType): boolean {
  return type === "sleep" || type === "receive";
}

/** Clears an entry's due time and failed attempts, so that its next start has a fresh timeout and fresh retries. */
export function forgetTimers(entry: Entry): void {
  if (entry.dueMs !== undefined) entry.dueMs = undefined;
  if (entry.failedAttempts !== undefined) entry.failedAttempts = undefined;
}
