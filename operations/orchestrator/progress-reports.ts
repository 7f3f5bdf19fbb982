/** Calls the `onProgress` of `all` and `broadcast` while they run. */
import type { AllProgress } from "../../base/api/named/all.ts";
import type { Scheduler } from "../../base/platform/scheduler.ts";

/** Gives the reports a function that counts some of the agents, once those are selected. The counts are added up. */
export type OnCounting = (count: () => AllProgress) => void;

const PERIOD_MS = 250;

/**
 * Runs `work`, and reports its counts periodically and once more at its end. If `onProgress` throws or rejects, it is not called
 * again, and the result is rejected with that error once the agents have finished.
 */
export async function withProgressReports<Result>(
  later: Scheduler,
  onProgress: (progress: AllProgress) => void,
  work: (onCounting: OnCounting) => Promise<Result>,
  countsOf: (result: Result) => AllProgress,
): Promise<Result> {
  let cancel: (() => void) | undefined;
  let fault: { readonly error: unknown } | undefined;
  const counters: (() => AllProgress)[] = [];

  function fail(error: unknown): void {
    fault ??= { error };
    cancel?.();
  }

  function report(): void {
    const sum = { selected: 0, ready: 0, failed: 0 };
    for (const { selected, ready, failed } of counters.map((count) => count())) {
      sum.selected += selected;
      sum.ready += ready;
      sum.failed += failed;
    }
    try {
      Promise.resolve(onProgress(sum)).catch(fail);
      cancel = later(PERIOD_MS, report);
    } catch (error) {
      fail(error);
    }
  }

  try {
    const result = await work((count) => {
      counters.push(count);
      cancel ??= later(PERIOD_MS, report);
    });
    if (fault !== undefined) throw fault.error;
    await onProgress(countsOf(result));
    return result;
  } finally {
    cancel?.();
  }
}
