/** Counts the agents of a running `all`, for its `onProgress`. */

import type { AllOptions, AllProgress, AllResult } from "../../../base/api/named/all.ts";
import type { Scheduler } from "../../../base/platform/scheduler.ts";
import type { Gather } from "../../../operations/orchestrator/gather.ts";
import { withProgressReports } from "../../../operations/orchestrator/progress-reports.ts";
import { DESTROYED, UNLOADED } from "../calls/protocol.ts";
import type { Outcomes, RowOutcomes } from "./all-result.ts";
import type { GroupCall } from "./group-calls.ts";

/** Runs a call of `all`. If the call has an `onProgress` option, reports progress to that callback meanwhile. */
export function runWithProgress(
  later: Scheduler,
  call: GroupCall,
  run: (call: GroupCall) => Promise<unknown>,
): Promise<unknown> {
  const { onProgress, forecast } = call.options as Omit<AllOptions, "forecast"> & {
    readonly forecast?: boolean;
  };
  if (onProgress === undefined || forecast === true) return run(call);
  return withProgressReports(
    later,
    onProgress,
    (onCounting) => run({ ...call, onCounting }) as Promise<AllResult<unknown>>,
    ({ selected, ready, failed }) => ({ selected, ready, failed }),
  );
}

/**
 * The progress of an `all` that calls `selected` agents by name. `outcomes` has those that have finished, and `rows` the
 * agents of the operation that came before.
 */
export function countOutcomes(
  selected: number,
  outcomes: Outcomes,
  rows?: RowOutcomes,
): AllProgress {
  const ready = rows?.ready ?? 0;
  const counts = { selected: selected + ready, ready, failed: 0 };
  for (const outcome of rows?.others ?? []) {
    if (outcome !== undefined) counts.selected++;
    if (outcome?.status === "failed") counts.failed++;
  }
  for (const { status } of outcomes.values())
    if (status === "ready" || status === "failed") counts[status]++;
  return counts;
}

/** The progress of an `all` from the answers that its operation has gathered. `others` agents are called afterwards. */
export function countGathered(gather: Gather, others: number): AllProgress {
  let selected = gather.selected + gather.leftOut + others;
  let failed = 0;
  for (const { code } of gather.refusals.values()) {
    if (code === DESTROYED) selected--;
    else if (code !== UNLOADED) failed++;
  }
  return { selected, ready: gather.values?.size ?? 0, failed };
}
