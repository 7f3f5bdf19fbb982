/** Notices whether a program uses a promise. */

const listeners = new WeakMap<object, () => void>();

/**
 * `await`, `then` and `Promise.race` all read a promise's `constructor`. A subclass would see them too, but would delay
 * each `await`, and so reorder the branches of runs that are open. A getter on the promise itself would make V8 leave
 * its fast path for all promises.
 */
const WATCHED: object = Object.create(Promise.prototype, {
  constructor: {
    get(this: object): PromiseConstructor {
      listeners.get(this)?.();
      return Promise;
    },
  },
});

/** Calls `listener` whenever `promise` is awaited, returned from an async function, or given a handler. */
export function onUse(promise: Promise<unknown>, listener: () => void): void {
  listeners.set(promise, listener);
  Object.setPrototypeOf(promise, WATCHED);
}
