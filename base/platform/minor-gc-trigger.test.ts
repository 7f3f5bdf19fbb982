import { GCProfiler } from "node:v8";
import { expect, test } from "vitest";
import { MinorGcTrigger } from "./minor-gc-trigger.ts";

test("garbage is collected while it is young, every few megabytes rather than per allocation", () => {
  const trigger = new MinorGcTrigger();
  const profiler = new GCProfiler();
  profiler.start();
  for (let piece = 0; piece < 600; piece++) trigger.add(100 * 1024);
  const young = profiler.stop().statistics.filter(({ gcType }) => gcType !== "MarkSweepCompact");
  expect(young.length).toBeGreaterThanOrEqual(9);
  expect(young.length).toBeLessThan(60);
});
