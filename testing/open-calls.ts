/** How something waits for a promise: it cannot go on without it, or it has only left a callback. */
type Interest = "await" | "callback";

/**
 * A promise that reports when something begins to wait for it, or for a promise that its `then` has made. `await` and `Promise.all`
 * call `then` of any subclass, with the engine's own functions.
 */
class WatchedPromise<T> extends Promise<T> {
  onInterest: ((interest: Interest) => void) | undefined;

  // biome-ignore lint/suspicious/noThenProperty: it is a promise
  override then<R = T, E = never>(
    onValue?: ((value: T) => R | PromiseLike<R>) | null,
    onError?: ((error: unknown) => E | PromiseLike<E>) | null,
  ): Promise<R | E> {
    const isAwait = [onValue, onError].some(
      (each) => each && String(each).includes("[native code]"),
    );
    this.onInterest?.(isAwait ? "await" : "callback");
    const derived = super.then(onValue, onError) as WatchedPromise<R | E>;
    derived.onInterest = (interest) => this.onInterest?.(interest);
    return derived;
  }
}

interface Call {
  readonly promise: Promise<unknown>;
  readonly reject: (error: unknown) => void;
  readonly isRemote: boolean;
}

/** The promises that the test has got from the mesh. They settle only when the driver delivers them. */
export class OpenCalls {
  readonly #wake: () => void;
  readonly #open = new Set<Call>();
  readonly #awaited = new Map<Call, Interest>();
  #outcomes: (() => void)[] = [];

  /** `wake` is called when a call is awaited or has an outcome. */
  constructor(wake: () => void) {
    this.#wake = wake;
  }

  /** Whether the test waits for a call that has no outcome yet. */
  get isAwaited(): boolean {
    return this.#awaited.size > 0;
  }

  /**
   * Call it when the test has let time pass itself. It has evidently not waited for the calls that have only a callback, so they no
   * longer move the clock. Otherwise a plan that issues its next event in a callback would run for ever.
   */
  forgetCallbacks(): void {
    for (const [call, interest] of this.#awaited)
      if (interest === "callback") this.#awaited.delete(call);
  }

  /** The promise that the test gets instead of `source`. `isRemote`: a client or device has made the call. */
  watch<T>(source: PromiseLike<T>, isRemote = false): Promise<T> {
    let resolve!: (value: T) => void;
    let reject!: (error: unknown) => void;
    const promise = new WatchedPromise<T>((...settle) => {
      [resolve, reject] = settle;
    });
    const call = { promise, reject, isRemote };
    this.#open.add(call);
    promise.onInterest = (interest) => {
      if (!this.#open.has(call)) return;
      if (this.#awaited.get(call) !== "await") this.#awaited.set(call, interest);
      this.#wake();
    };
    source.then(
      (value) => this.#end(call, () => resolve(value)),
      (error) => this.#end(call, () => reject(error)),
    );
    return promise;
  }

  #end(call: Call, outcome: () => void): void {
    if (!this.#open.delete(call)) return;
    this.#awaited.delete(call);
    this.#outcomes.push(outcome);
    this.#wake();
  }

  /** Rejects the open calls. The test caused that, so a call that it ignores is no unhandled rejection. */
  abandon(error: unknown, alsoRemote = false): void {
    for (const call of this.#open) {
      if (call.isRemote && !alsoRemote) continue;
      this.#end(call, () => call.reject(error));
      call.promise.catch(() => {});
    }
  }

  /** Settles the calls that have an outcome, in that order; false if there were none. */
  deliver(): boolean {
    const outcomes = this.#outcomes;
    if (outcomes.length === 0) return false;
    this.#outcomes = [];
    for (const outcome of outcomes) outcome();
    return true;
  }
}
