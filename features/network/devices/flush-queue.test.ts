import { expect, test } from "vitest";
import { FIRST_FRAME_MS } from "../../../base/coordination/planning/device-traffic.ts";
import { FlushQueue } from "./flush-queue.ts";

function machine(writeMs) {
  let nowMs = 0;
  const timers = [];
  const later = (_, run) => void timers.push(run);
  const queue = new FlushQueue({ clock: { nowMs: () => nowMs }, later }, () => 4);
  const flush = () => {
    nowMs += writeMs;
    return true;
  };
  const write = (frames) => {
    for (let i = 0; i < frames; i++) queue.soon({ flush });
    return new Promise(setImmediate);
  };
  return { queue, write, timers };
}

test.for([0.01, 0.5])("bursts teach the time of a frame whose write takes %f ms", async (ms) => {
  const { queue, write } = machine(ms);
  await write(10);
  expect(queue.frameMs).toBe(FIRST_FRAME_MS);
  for (let i = 0; i < 5; i++) await write(15_000);
  expect(queue.frameMs).toBeGreaterThan(1.5 * ms);
  expect(queue.frameMs).toBeLessThan(4 * ms);
});

test("a gateway's frame waits out a burst, but not an endless one", async () => {
  const { queue, write, timers } = machine(0.1);
  let waits = 0;
  let writtenAfter = 0;
  const flush = () => {
    writtenAfter = waits;
    return true;
  };
  queue.afterWorkers({ flush });
  while (timers.length > 0 && ++waits < 10) {
    await write(1000);
    timers.shift()();
  }
  expect(writtenAfter).toBe(3);
});
