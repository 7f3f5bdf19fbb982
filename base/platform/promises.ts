import { type Scheduler, systemLater } from "./scheduler.ts";

/** A promise with its `resolve` and `reject`. */
export class Deferred<T> {
  readonly promise: Promise<T>;
  resolve!: (value: T) => void;
  reject!: (reason: unknown) => void;

  constructor() {
    this.promise = new Promise((resolve, reject) => {
      this.resolve = resolve;
      this.reject = reject;
    });
  }
}

/** Runs tasks one at a time, in order. A failure does not stop those after it. */
export class SerialTasks {
  /** Resolves when the tasks so far have ended. */
  idle: Promise<unknown> = Promise.resolve();

  run<T>(task: () => T | Promise<T>): Promise<T> {
    const result = this.idle.then(task);
    this.idle = result.catch(() => {});
    return result;
  }
}

/** Resolves after `delayMs` on these timers. */
export function pauseOn(later: Scheduler, delayMs: number): Promise<void> {
  return new Promise((resolve) => void later(delayMs, () => resolve()));
}

/** Settles like `promise`, or resolves to undefined after `limitMs`. */
export function withinMs<T>(
  promise: Promise<T>,
  limitMs: number,
  later: Scheduler = systemLater,
): Promise<T | undefined> {
  return new Promise((resolve, reject) => {
    promise.then(resolve, reject).finally(later(limitMs, () => resolve(undefined)));
  });
}

/** Settles like `promise`, or rejects with `late()` after `limitMs`. */
export function withDeadline<T>(
  promise: Promise<T>,
  limitMs: number,
  late: () => Error,
  later: Scheduler = systemLater,
): Promise<T> {
  return new Promise((resolve, reject) => {
    promise.then(resolve, reject).finally(later(limitMs, () => reject(late())));
  });
}

/** True for what can be awaited. */
export function isThenable(value: unknown): value is PromiseLike<unknown> {
  return (
    typeof value === "object" &&
    value !== null &&
    typeof (value as { then?: unknown }).then === "function"
  );
}
