import { constants, PerformanceObserver } from "node:perf_hooks";
import { assert, expect, test } from "vitest";
import { systemClock } from "../../base/platform/clock.ts";
import { runDuty } from "./duty.ts";

const NEVER = { nextDueMs: () => Number.POSITIVE_INFINITY, size: 0 };

/** An idle thread, apart from the given overrides. */
function dispatcherWith(more: object, releases: object = NEVER): Parameters<typeof runDuty>[0] {
  return {
    thread: { nowMs: systemClock.nowMs(), wheel: NEVER, releases },
    busy: false,
    cycle: () => false,
    view: { control: new Int32Array(new SharedArrayBuffer(1024)), lanes: { empty: true } },
    ports: { clock: systemClock },
    ...more,
  } as unknown as Parameters<typeof runDuty>[0];
}

test("the event loop keeps running while a lane has a frame that there is no capacity for", async () => {
  const lanes = { empty: false };
  const control = new Int32Array(new SharedArrayBuffer(1024));
  const crowded = dispatcherWith({ busy: true, view: { control, lanes } });
  let cameIn = false;
  // For example, another node's acknowledgement that a message is finished.
  setTimeout(() => {
    cameIn = true;
  }, 5);
  const giveUpMs = systemClock.nowMs() + 5_000;
  await runDuty(crowded, () => cameIn || systemClock.nowMs() > giveUpMs);
  assert.isTrue(cameIn);
});

test("a minor GC runs once before many releases, but not before a few", async () => {
  let forced = 0;
  const observer = new PerformanceObserver((list) => {
    for (const { detail } of list.getEntries() as unknown as { detail: { flags: number } }[])
      if ((detail.flags & constants.NODE_PERFORMANCE_GC_FLAGS_FORCED) !== 0) forced++;
  });
  observer.observe({ entryTypes: ["gc"] });
  const collected = async (size: number): Promise<number> => {
    forced = 0;
    let turns = 0;
    // Repeatedly due after the next wake-up, so that the thread is idle each time.
    const releases = { nextDueMs: () => 20, size };
    await runDuty(dispatcherWith({}, releases), () => ++turns > 8);
    await new Promise((resolve) => setTimeout(resolve, 50));
    return forced;
  };
  expect(await collected(999)).toBe(0);
  expect(await collected(1_000)).toBe(1);
  observer.disconnect();
});
