import { setImmediate } from "node:timers/promises";
import { expect, test } from "vitest";
import { shrinkHeap, startMajorCollection } from "../../base/platform/heap.ts";

test("startMajorCollection frees the garbage of the old generation", async () => {
  let isFreed = false;
  const registry = new FinalizationRegistry(() => (isFreed = true));
  const kept = [{}];
  registry.register(kept[0], undefined, kept);
  await shrinkHeap();
  kept.pop();
  startMajorCollection();
  // Turns and not time, because V8 also collects an idle heap after some seconds.
  for (let turn = 0; turn < 1_000_000 && !isFreed; turn++) await setImmediate();
  expect(isFreed).toBe(true);
  registry.unregister(kept);
});
