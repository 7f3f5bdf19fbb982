/** Measures how much other processes compete with the workers for the cores. */
import type { ThreadView } from "../../actors/thread/memory.ts";
import {
  contentionBetween,
  type ProcessorTimes,
} from "../../base/coordination/planning/contention.ts";
import { systemClock } from "../../base/platform/clock.ts";
import { schedulerTimes } from "../../base/platform/core-waits.ts";
import { otherProcessesMeter } from "../../base/platform/processor-times.ts";
import { controlOf } from "../../mailbox/lanes.ts";
import { CONTROL_CONTENTION_F64, CONTROL_SYSTEM_THREAD_ID } from "../../mailbox/layout.ts";

/** The system counts in steps of 10 ms, so a shorter period cannot be measured, ms. */
const MIN_PERIOD_MS = 200;

/**
 * Returns a function to call about once a second, which publishes the contention in main's control block. It is the
 * higher of the last two measurements, so a neighbour's short pause does not hide it.
 */
export function contentionMonitor(
  { threadDoubles }: Pick<ThreadView, "threadDoubles">,
  read: () => ProcessorTimes,
): () => void {
  let last = read();
  let lastContention = 0;
  return () => {
    const times = read();
    if (times.atMs - last.atMs < MIN_PERIOD_MS) return;
    const contention = contentionBetween(last, times, threadDoubles.length - 1);
    threadDoubles[0][CONTROL_CONTENTION_F64] = Math.max(contention, lastContention);
    last = times;
    lastContention = contention;
  };
}

/** Returns a function that reads the system's times for the `threads` threads whose control blocks are in `control`. */
export function systemProcessorTimes(
  control: SharedArrayBuffer,
  threads: number,
): () => ProcessorTimes {
  const readOthers = otherProcessesMeter();
  return () => {
    let runMs = 0;
    let waitMs = 0;
    for (let worker = 1; worker < threads; worker++) {
      const times = schedulerTimes(controlOf(control, worker)[CONTROL_SYSTEM_THREAD_ID]);
      runMs += times?.runMs ?? 0;
      waitMs += times?.waitMs ?? 0;
    }
    return { atMs: systemClock.nowMs(), ...readOthers(), runMs, waitMs };
  };
}
