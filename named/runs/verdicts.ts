/**
 * The record of an interrupting call that has hit a run. It commits with that run's cancellation, and is deleted by the
 * call's own commit. Until then no copy of the call hits another run, and `allow` is not asked again.
 */
import type { KeptRuns } from "./kept-runs.ts";
import { CANCEL, digestOf, RUN_FORMAT, type RunRecord } from "./records.ts";

/** A verdict whose call never commits is deleted after this time, ms. */
const KEEP_MS = 7 * 86_400_000;

/** `origin` is that of the call, and `request` a digest of its arguments. */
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

/** The verdict on the call with this origin, if it has hit a run. */
export function findVerdict(runs: KeptRuns | undefined, origin: string): RunRecord | undefined {
  return runs?.byOrigin.get(CANCEL + origin);
}
