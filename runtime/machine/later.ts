import { nextTick } from "node:process";

/** Does something after a while; returns what calls it off. A port, so that the simulator can hold the time. */
export type Later = (delayMs: number, act: () => void) => () => void;

/** By the timers of this thread's event loop. */
export const systemLater: Later = (delayMs, act) => {
  const timer = setTimeout(act, delayMs);
  return () => clearTimeout(timer);
};

/** Lets the event loop of this thread have a turn. */
export function turnOfEventLoop(): Promise<void> {
  return new Promise((resolve) => setImmediate(resolve));
}

/** Calls `then` once the microtask queue is empty, and never between two microtasks. */
export function afterMicrotasks(then: () => void): void {
  // From a callback of the event loop, a tick alone would run before the promises that the callback has settled.
  queueMicrotask(() => nextTick(then));
}

/** Lets all promises go on that can, without a turn of the event loop. */
export function microtasksDone(): Promise<void> {
  return new Promise(nextTick);
}
