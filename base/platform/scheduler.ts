// Not imported from node:process, which would open the standard streams on every thread.
const { nextTick } = process;

/** Schedules `act` and returns a function that cancels it. A port, so that the simulator can control time. */
export type Scheduler = (delayMs: number, act: () => void) => () => void;

/** Schedules with this thread's event loop timers. */
export const systemLater: Scheduler = (delayMs, act) => {
  const timer = setTimeout(act, delayMs);
  return () => clearTimeout(timer);
};

/** Resolves after a delay, ms. A port, like {@link Scheduler}. */
export type Pause = (delayMs: number) => Promise<void>;

/** Pauses on this thread's event loop timers. */
export const realPause: Pause = (delayMs) => new Promise((resolve) => setTimeout(resolve, delayMs));

/** Yields to this thread's event loop. */
export function turnOfEventLoop(): Promise<void> {
  return new Promise((resolve) => setImmediate(resolve));
}

/** Calls `then` once the microtask queue is empty, and never between two microtasks. */
export function afterMicrotasks(then: () => void): void {
  // From a callback of the event loop, a tick alone would run before the promises that the callback has settled.
  queueMicrotask(() => nextTick(then));
}

/** Lets pending promise callbacks run, without yielding to the event loop. */
export function microtasksDone(): Promise<void> {
  return new Promise(nextTick);
}

/** Like {@link systemLater}, but the timer does not keep the thread alive. */
export const backgroundLater: Scheduler = (delayMs, act) => {
  const timer = setTimeout(act, delayMs).unref();
  return () => clearTimeout(timer);
};
