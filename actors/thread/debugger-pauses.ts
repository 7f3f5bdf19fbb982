/**
 * Extends deadlines by the time that a debugger held a thread. The watchdog notes the pauses in the main thread's
 * control block, and every thread looks there when a deadline comes.
 */
import { CONTROL_DEBUG_FROM_F64, CONTROL_DEBUG_UNTIL_F64 } from "../../mailbox/layout.ts";

/** Pauses closer together than this are one session of stepping through code, ms. */
const SESSION_GAP_MS = 30_000;
/** Covers the time until the watchdog next notes that the pause continues, ms. */
const SLACK_MS = 250;

/** Notes that a debugger has held a thread from `fromMs` until `nowMs`. For the main thread only. */
export function noteDebuggerPause(main: Float64Array, fromMs: number, nowMs: number): void {
  if (fromMs - main[CONTROL_DEBUG_UNTIL_F64] > SESSION_GAP_MS)
    main[CONTROL_DEBUG_FROM_F64] = fromMs;
  main[CONTROL_DEBUG_UNTIL_F64] = nowMs;
}

/** The deadline of something begun at `sinceMs`, moved by a debugger's pause in between. Mesh clock, ms. */
export function extendedDeadline(main: Float64Array, sinceMs: number, deadlineMs: number): number {
  const untilMs = main[CONTROL_DEBUG_UNTIL_F64];
  const fromMs = main[CONTROL_DEBUG_FROM_F64];
  if (untilMs <= sinceMs || fromMs >= deadlineMs) return deadlineMs;
  return deadlineMs + untilMs - Math.max(sinceMs, fromMs) + SLACK_MS;
}
