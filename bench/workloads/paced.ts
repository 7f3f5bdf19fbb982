import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import type { Prepared } from "./workload.ts";

/** A run that sleeps `pauseMs`, calls `addOne` once and checks its answer. It returns the wait for that answer, ms. */
export function pacedRun(
  pauseMs: number,
  addOne: (n: number) => Promise<unknown>,
): Prepared["run"] {
  let n = 0;
  return async () => {
    await sleep(pauseMs);
    const startMs = performance.now();
    const answer = await addOne(n);
    const waitMs = performance.now() - startMs;
    assert.equal(answer, ++n);
    return waitMs;
  };
}
