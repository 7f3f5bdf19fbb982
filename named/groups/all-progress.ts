/** Counts the agents of a running `all`, for its `onProgress`. */
import type { Gather } from "../../actors/operations/orchestrator/gather.ts";
import { withProgressReports } from "../../actors/operations/orchestrator/progress-reports.ts";
import type { AllOptions, AllProgress, AllResult } from "../../api/named/all.ts";
import type { Scheduler } from "../../platform/scheduler.ts";
import { DESTROYED, UNLOADED } from "../calls/protocol.ts";
import type { Outcomes } from "./all-result.ts";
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

/** The progress of an `all` that has selected `selected` agents. `outcomes` has the agents that have finished. */
export function countOutcomes(selected: number, outcomes: Outcomes): AllProgress {
  const counts = { selected, ready: 0, failed: 0 };
  for (const { status } of outcomes.values())
    if (status === "ready" || status === "failed") counts[status]++;
  return counts;
}

/** The progress of an `all` that was sent as one scatter-gather operation, from the answers gathered so far. */
export function countGathered(gather: Gather): AllProgress {
  let selected = gather.selected + gather.leftOut;
  let failed = 0;
  for (const { code } of gather.refusals.values()) {
    if (code === DESTROYED) selected--;
    else if (code !== UNLOADED) failed++;
  }
  return { selected, ready: gather.values?.size ?? 0, failed };
}
