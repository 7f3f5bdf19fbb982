/**
 * When a thread could not serve its agents: a worker had a backlog or ran one long turn, or the whole process was
 * suspended. Each thread logs its stalls in its control block, where any thread can read them, so that measurements of
 * an agent can leave out time that was not the agent's.
 */
import {
  CONTROL_BUSY_SINCE_F64,
  CONTROL_PULSE_F64,
  CONTROL_STALL_COUNT_F64,
  CONTROL_STALLS_F64,
  STALLS_KEPT,
} from "../../mailbox/layout.ts";

/** A worker that catches up within this time has not stalled, ms. */
const MIN_STALL_MS = 10;
/** A longer gap between two pulses of the main thread is a pause, ms. Pulses come at most 80 ms apart, or say so. */
export const MIN_PAUSE_MS = 250;

/**
 * Writes the stalls of one thread. Only that thread may use it.
 *
 * A busy worker also does not count against an agent in these ways: latency between two threads is capped at 1 ms, a
 * mailbox makes an agent `degraded` only while it waits behind the agent's own open turn, and an impedance spike is
 * judged without the mailbox and failures.
 */
export class StallLog {
  readonly #control: Float64Array;

  /** `control` is the thread's control block. A stall that a dead predecessor left open ends with the first cycle. */
  constructor(control: Float64Array) {
    this.#control = control;
  }

  /** The worker has work at `nowMs`. */
  busy(nowMs: number): void {
    if (this.#control[CONTROL_BUSY_SINCE_F64] === 0) this.#control[CONTROL_BUSY_SINCE_F64] = nowMs;
  }

  /** The worker has no backlog at `nowMs`. */
  caughtUp(nowMs: number): void {
    const sinceMs = this.#control[CONTROL_BUSY_SINCE_F64];
    if (sinceMs === 0) return;
    if (nowMs - sinceMs >= MIN_STALL_MS) this.#add(sinceMs, nowMs);
    this.#control[CONTROL_BUSY_SINCE_F64] = 0;
  }

  /**
   * Records that the main thread is running; returns the length of the preceding pause, ms, or 0. A blocked main thread
   * cannot be told from a suspended process, so both count as a pause.
   */
  pulse(nowMs: number): number {
    const lastMs = this.#control[CONTROL_PULSE_F64];
    const pausedMs = lastMs > 0 && nowMs - lastMs > MIN_PAUSE_MS ? nowMs - lastMs : 0;
    if (pausedMs > 0) this.#add(lastMs, nowMs);
    this.#control[CONTROL_PULSE_F64] = nowMs;
    return pausedMs;
  }

  /** Announces that the next pulse comes `ms` later than usual, which is no pause. */
  delayPulse(ms: number): void {
    this.#control[CONTROL_PULSE_F64] += ms;
  }

  #add(fromMs: number, toMs: number): void {
    const control = this.#control;
    const at = placeOf(control[CONTROL_STALL_COUNT_F64]);
    control[at] = fromMs;
    control[at + 1] = toMs;
    control[CONTROL_STALL_COUNT_F64]++;
  }
}

/**
 * How much of the time from `fromMs` to `nowMs` the thread with this control block was stalled, ms.
 *
 * Stalls are left out of an agent's processing time, missed heartbeats and self-reported times, and of the decision
 * whether an unanswered message is its fault. They lengthen its lead time, but it is skipped only if its own delays do
 * not fit before T. A thread keeps its last 64 stalls.
 */
export function stalledMs(control: Float64Array, fromMs: number, nowMs: number): number {
  const busyMs = control[CONTROL_BUSY_SINCE_F64];
  const pulseMs = control[CONTROL_PULSE_F64];
  let openMs = nowMs;
  if (busyMs > 0 && nowMs - busyMs >= MIN_STALL_MS) openMs = busyMs;
  // After a suspension a worker may run before the main thread has logged it.
  else if (pulseMs > 0 && nowMs - pulseMs > MIN_PAUSE_MS) openMs = pulseMs;
  if (openMs <= fromMs) return Math.max(0, nowMs - fromMs);
  let sumMs = nowMs - openMs;
  const count = control[CONTROL_STALL_COUNT_F64];
  for (let stall = count - 1; stall >= 0 && stall >= count - STALLS_KEPT; stall--) {
    const at = placeOf(stall);
    if (control[at + 1] <= fromMs) break;
    sumMs += Math.max(0, Math.min(control[at + 1], openMs) - Math.max(control[at], fromMs));
  }
  return sumMs;
}

/** The longest {@link stalledMs} of all these threads: an agent may have waited for an agent of any thread. */
export function longestStallMs(
  controls: readonly Float64Array[],
  fromMs: number,
  nowMs: number,
): number {
  let longestMs = 0;
  for (let thread = 0; thread < controls.length; thread++)
    longestMs = Math.max(longestMs, stalledMs(controls[thread], fromMs, nowMs));
  return longestMs;
}

function placeOf(stall: number): number {
  return CONTROL_STALLS_F64 + 2 * (stall % STALLS_KEPT);
}
