import { expect, test } from "vitest";
import { turnOfEventLoop } from "../../../platform/scheduler.ts";
import { DeliveryWaits, MAX_SILENCE_MS } from "./delivery-waits.ts";

/** Waits on a virtual clock, behind the messages 1 to 3 of sector 0. */
function waiting(leftMs?: number) {
  const nodes = new Map<number, string>([1, 2, 3].map((id) => [id, "two"]));
  const timers: [delayMs: number, onTimer: () => void][] = [];
  const later = (delayMs: number, onTimer: () => void) => {
    timers.push([delayMs, onTimer]);
    return () => {};
  };
  const waits = new DeliveryWaits(later, (id) => nodes.get(id));
  for (const id of nodes.keys()) waits.add(0, id);
  let isReleased = false;
  void waits.wait(0, leftMs)?.then(() => {
    isReleased = true;
  });
  async function isReleasedAfter(ms: number): Promise<boolean> {
    for (let leftMs = ms; leftMs > 0 && timers.length > 0; ) {
      const [delayMs, onTimer] = timers.shift();
      leftMs -= delayMs;
      onTimer();
    }
    await turnOfEventLoop();
    return isReleased;
  }
  return { waits, nodes, timers, isReleasedAfter };
}

test("a caller waits for as long as the node confirms messages, in any order", async () => {
  const { waits, nodes, isReleasedAfter } = waiting();
  for (const id of [3, 1, 2]) {
    expect(await isReleasedAfter(MAX_SILENCE_MS * 0.75)).toBe(false);
    nodes.delete(id);
    waits.resetSilence("two");
    waits.advance(0);
  }
  expect(await isReleasedAfter(0)).toBe(true);
});

test("a silent node delays callers once, and leaves no timer", async () => {
  const { waits, nodes, timers, isReleasedAfter } = waiting();
  expect(await isReleasedAfter(MAX_SILENCE_MS * 1.25)).toBe(true);
  nodes.set(4, "two");
  waits.add(0, 4);
  expect(waits.wait(0)).toBeUndefined();
  expect(timers).toEqual([]);
});

test("a silent node takes at most half of a caller's remaining time", async () => {
  const { waits, isReleasedAfter } = waiting(400);
  expect(await isReleasedAfter(160)).toBe(false);
  expect(await isReleasedAfter(40)).toBe(true);
  expect(waits.wait(0, 400)).toBeUndefined();
  expect(waits.wait(0)).toBeInstanceOf(Promise);
});

test("a caller does not wait for a sector that has lost its node", async () => {
  const { nodes, isReleasedAfter } = waiting();
  nodes.clear();
  expect(await isReleasedAfter(1)).toBe(true);
});
