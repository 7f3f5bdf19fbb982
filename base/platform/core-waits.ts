/** How long threads have run and have waited for a core, from Linux's scheduler. Other systems do not report waits. */
import { readFileSync, readlinkSync } from "node:fs";
import { attempt } from "../coordination/primitives/values.ts";

/** The operating system's id of the calling thread, or 0 where {@link coreWaitMs} cannot be known. */
export function systemThreadId(): number {
  const path = attempt(() => readlinkSync("/proc/thread-self"));
  return Number(path?.split("/").at(-1) ?? 0);
}

/**
 * The total time for which a thread of this process could have run but got no core, ms. Undefined if the system does
 * not report it, or the thread has ended.
 */
export function coreWaitMs(threadId: number): number | undefined {
  return schedulerTimes(threadId)?.waitMs;
}

/** The total time for which a thread of this process has run, and its {@link coreWaitMs}, ms. */
export function schedulerTimes(
  threadId: number,
): { readonly runMs: number; readonly waitMs: number } | undefined {
  if (threadId === 0) return undefined;
  const text = attempt(() => readFileSync(`/proc/self/task/${threadId}/schedstat`, "latin1"));
  // The fields are the time on a core and the time in the run queue, in ns, and the number of time slices.
  const [runNs, waitNs] = text?.split(" ").map(Number) ?? [];
  return Number.isFinite(waitNs) ? { runMs: runNs / 1e6, waitMs: waitNs / 1e6 } : undefined;
}

/** The calling thread's processor time, ms. */
export function threadProcessorMs(): number {
  const { user, system } = process.threadCpuUsage();
  return (user + system) / 1000;
}
