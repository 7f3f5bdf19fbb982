/**
 * A verdict is the record that an interrupting call has cancelled a run. It commits together with that cancellation,
 * and the interrupting call's own commit deletes it. Until then, no copy of the call cancels another run, and `allow`
 * is not asked again.
 */
import type { KeptRuns } from "./kept-runs.ts";
import { CANCEL, digestOf, RUN_FORMAT, type RunRecord } from "./records.ts";

/** A verdict whose call never commits is deleted after this time, ms. */
const KEEP_MS = 7 * 86_400_000;

/** Makes a verdict. `origin` identifies the interrupting call, and `request` is a digest of its arguments. */
export function verdictOf(
  origin: string,
  action: string,
  request: string,
  nowMs: number,
): RunRecord {
  return {
    format: RUN_FORMAT,
    id: digestOf(CANCEL + origin),
    origin: CANCEL + origin,
    action,
    request,
    status: "finished",
    startedMs: nowMs,
    updatedMs: nowMs,
    failures: 0,
    entries: 0,
    isOneWay: true,
    keySuffix: 0,
    expiresMs: nowMs + KEEP_MS,
  };
}

/** The verdict of the interrupting call with this origin; undefined unless that call has cancelled a run. */
export function findVerdict(runs: KeptRuns | undefined, origin: string): RunRecord | undefined {
  return runs?.byOrigin.get(CANCEL + origin);
}
