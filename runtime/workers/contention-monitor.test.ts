import { expect, test } from "vitest";
import { viewMemory } from "../../actors/thread/memory.ts";
import { contentionOf } from "../../actors/thread/worker-time.ts";
import { planThreads } from "../../test/support/two-threads.ts";
import { contentionMonitor } from "./contention-monitor.ts";

test("workers see contention at its first measurement, and until two find none", () => {
  const plan = planThreads({ sectors: 2, clustersPerSector: 1, agentsPerCluster: 1 }, 2, 65_536);
  const times = { atMs: 0, cores: 2, othersMs: 0, runMs: 0, waitMs: 0 };
  const measure = contentionMonitor(viewMemory(plan, 0, 1), () => ({ ...times }));
  const worker = viewMemory(plan, 1, 1);
  const after = (ms, busyCores) => {
    times.atMs += ms;
    times.othersMs += ms * busyCores;
    measure();
    return contentionOf(worker);
  };
  expect(after(20, 2), "too short to measure").toBe(0);
  expect([after(1000, 2), after(1000, 0), after(1000, 0)]).toEqual([0.875, 0.875, 0]);
});
