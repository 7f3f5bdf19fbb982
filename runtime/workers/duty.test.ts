import { constants, PerformanceObserver } from "node:perf_hooks";
import { assert, expect, test } from "vitest";
import { systemClock } from "../../platform/clock.ts";
import { runDuty } from "./duty.ts";

const NEVER = { nextDueMs: () => Number.POSITIVE_INFINITY, size: 0 };

/** A thread in which nothing happens, but for what is said otherwise. */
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

test("the event loop has its turns while a lane has something for which there is no room", async () => {
  const lanes = { empty: false };
  const control = new Int32Array(new SharedArrayBuffer(1024));
  const crowded = dispatcherWith({ busy: true, view: { control, lanes } });
  let cameIn = false;
  // Such as the word of another node that what it was sent is finished.
  setTimeout(() => {
    cameIn = true;
  }, 5);
  const giveUpMs = systemClock.nowMs() + 5_000;
  await runDuty(crowded, () => cameIn || systemClock.nowMs() > giveUpMs);
  assert.isTrue(cameIn);
});

test("what is young is collected once before many releases, and before a few it is not", async () => {
  let forced = 0;
  const observer = new PerformanceObserver((list) => {
    for (const { detail } of list.getEntries() as unknown as { detail: { flags: number } }[])
      if ((detail.flags & constants.NODE_PERFORMANCE_GC_FLAGS_FORCED) !== 0) forced++;
  });
  observer.observe({ entryTypes: ["gc"] });
  const collected = async (size: number): Promise<number> => {
    forced = 0;
    let turns = 0;
    // Due after the next wake-up, again and again: each time the thread has nothing else to do.
    const releases = { nextDueMs: () => 20, size };
    await runDuty(dispatcherWith({}, releases), () => ++turns > 8);
    await new Promise((resolve) => setTimeout(resolve, 50));
    return forced;
  };
  expect(await collected(999)).toBe(0);
  expect(await collected(1_000)).toBe(1);
  observer.disconnect();
});
