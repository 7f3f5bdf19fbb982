/** Notices how a program uses a promise. */

type Callback = ((value: unknown) => unknown) | null | undefined;

/** The watcher of one promise. */
interface Watcher {
  /** Called by `await`, and by `Promise.all`, `race` and the like before they call `then`. */
  onAwait(): void;
  /** Called for `then`, `catch` and `finally`. `derive` adds the callbacks, with `onValue` as the first. */
  onThen(onValue: Callback, derive: (onValue: Callback) => Promise<unknown>): Promise<unknown>;
}

/** A property, because an entry of a WeakMap for each step would burden the garbage collector. */
const WATCHER: unique symbol = Symbol("watcher");
type Watched = Promise<unknown> & { [WATCHER]?: Watcher };
let isDeriving = false;

function watchedThen(
  this: Watched,
  given: Callback,
  onError: Callback,
): Promise<unknown> | undefined {
  return this[WATCHER]?.onThen(given, (onValue) => {
    isDeriving = true;
    const derived = Promise.prototype.then.call(this, onValue, onError);
    isDeriving = false;
    return derived;
  });
}

/**
 * The only visible part of an `await` is that it reads `constructor`. A subclass would delay each `await`, and so reorder
 * the branches of runs that are open. A getter on the promise itself would make V8 leave its fast path for all promises.
 */
const WATCHED: object = Object.create(Promise.prototype, {
  constructor: {
    get(this: Watched): PromiseConstructor {
      if (!isDeriving) this[WATCHER]?.onAwait();
      return Promise;
    },
  },
  // biome-ignore lint/suspicious/noThenProperty: this is the prototype of promises
  then: { value: watchedThen, writable: true, configurable: true },
});

function watch(promise: Watched, watcher: Watcher): void {
  promise[WATCHER] = watcher;
  Object.setPrototypeOf(promise, WATCHED);
}

/** Calls `listener` whenever `promise` is awaited, or given a callback. */
export function onUse(promise: Promise<unknown>, listener: () => void): void {
  watch(promise, {
    onAwait: listener,
    onThen(onValue, derive) {
      listener();
      return derive(onValue);
    },
  });
}

/** The code that waits for a promise, directly or through a chain of `then`. */
export class PromiseUsers {
  /** Called whenever the program uses one of those promises. */
  onUse: (() => void) | undefined = undefined;
  /** The awaits, races and ends of chains, without the races that are known to be lost. */
  #count = 0;

  /** Once the promise's callbacks have run: whether its value has reached only races that were already over. */
  get haveAllLost(): boolean {
    return this.#count === 0;
  }

  follow(promise: Promise<unknown>): void {
    let isUsed = false;
    // An unused promise counts, because the program may still use it, or have relied on its callback.
    this.#count++;
    const add = (): void => {
      if (isUsed) this.#count++;
      isUsed = true;
      this.onUse?.();
    };
    watch(promise, {
      onAwait: add,
      onThen: (onValue, derive) => {
        if (onValue && isCalledByRace()) return derive((value) => this.#offer(onValue, value));
        const derived = derive(onValue);
        add();
        this.#count--;
        this.follow(derived);
        return derived;
      },
    });
  }

  /** Gives a race the value as a thenable, whose `then` it reads only if it is not over yet. */
  #offer(resolveRace: (value: unknown) => unknown, value: unknown): void {
    let hasWon = false;
    resolveRace({
      // biome-ignore lint/suspicious/noThenProperty: see above
      get then() {
        hasWon = true;
        return (resolve: (value: unknown) => void) => resolve(value);
      },
    });
    if (!hasWon) this.#count--;
  }
}

/** Only the stack tells `Promise.race` and `any` from `Promise.all`, which would keep a thenable as the value. */
function isCalledByRace(): boolean {
  const { stackTraceLimit } = Error;
  const caller: { stack?: string } = {};
  Error.stackTraceLimit = 1;
  Error.captureStackTrace(caller, watchedThen);
  Error.stackTraceLimit = stackTraceLimit;
  return /\b(?:race|any) \(<anonymous>\)/.test(String(caller.stack));
}
