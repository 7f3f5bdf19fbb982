import { expect, test } from "vitest";
import type { Dispatcher } from "../dispatch/dispatcher.ts";
import { Spinner } from "./spinner.ts";

/** A spinner whose clock moves by a microsecond at each reading. */
function spinning() {
  const thread = { nowMs: 1000, clockStale: false, releases: { size: 0 } };
  const lanes = { empty: true, mayHaveFrames: () => !lanes.empty };
  const clock = { nowMs: () => (thread.nowMs += 0.001) };
  const dispatcher = { thread, ports: { clock }, view: { lanes } };
  const spinner = new Spinner(dispatcher as unknown as Dispatcher);
  /** Sleeps for `ms`, and wakes for a frame or for a timer. */
  const sleep = (ms: number, hasFrame: boolean): void => {
    lanes.empty = !hasFrame;
    spinner.onSlept(thread.nowMs, thread.nowMs + ms);
    thread.nowMs += ms;
    lanes.empty = true;
    spinner.onWork();
  };
  /** How long a spin in vain takes after `workMs` of work. */
  const spinMsAfter = (workMs: number): number => {
    thread.nowMs += workMs;
    const fromMs = thread.nowMs;
    expect(spinner.spin()).toBe(false);
    return thread.nowMs - fromMs;
  };
  return { spinner, thread, lanes, sleep, spinMsAfter };
}

test.each([
  ["frames after long waits", 5, true],
  ["timers", 0.01, false],
])("a thread that wakes only for %s never spins", (_, ms, hasFrame) => {
  const { spinner, sleep } = spinning();
  for (let i = 0; i < 20; i++) {
    expect(spinner.pays).toBe(false);
    sleep(ms, hasFrame);
  }
});

test("a thread spins once frames follow each other closely, and stops when they do not", () => {
  const { spinner, lanes, sleep, spinMsAfter } = spinning();
  for (let i = 0; i < 100; i++) sleep(0.05, true);
  expect(spinner.pays).toBe(true);
  lanes.empty = false;
  expect(spinner.spin()).toBe(true);
  lanes.empty = true;
  const pays = [0, 1, 2].map(() => {
    spinMsAfter(0);
    expect(spinner.pays).toBe(false);
    spinner.onWork();
    return spinner.pays;
  });
  expect(pays).toEqual([true, true, false]);
});

test.each([
  [0.001, 0.06],
  [0.1, 0.2],
  [50, 0.3],
])("after %d ms of work, a spin takes %d ms", (workMs, spinMs) => {
  const { sleep, spinMsAfter } = spinning();
  sleep(0.05, true);
  expect(spinMsAfter(workMs)).toBeCloseTo(spinMs, 2);
});

test("while releases are pending, a spin is the shortest", () => {
  const { thread, sleep, spinMsAfter } = spinning();
  sleep(0.05, true);
  thread.releases.size = 1;
  expect(spinMsAfter(50)).toBeCloseTo(0.06, 2);
});
