/**
 * The promise of a step, which notices whether its caller awaits it. A caller that does cannot change the state while the
 * step runs, so the step needs no tracing. The only visible part of an `await` is that it reads `constructor`.
 */
export class StepPromise<T> extends Promise<T> {
  /** Shared with the promises that `then`, `catch` and `finally` derive. */
  #use = { isAwaited: false };
  #wasRead = false;
  #isDeriving = false;

  static {
    // On an instance, this property would make V8 leave its fast path for all promises.
    Object.defineProperty(StepPromise.prototype, "constructor", {
      get(this: StepPromise<unknown>) {
        if (!(#use in this) || this.#isDeriving) return StepPromise;
        this.#wasRead = true;
        this.#use.isAwaited = true;
        return Promise;
      },
    });
  }

  static isAwaited(promise: StepPromise<unknown>): boolean {
    return promise.#use.isAwaited;
  }

  // biome-ignore lint/suspicious/noThenProperty: this is a promise
  override then<A = T, B = never>(
    onValue?: ((value: T) => A | PromiseLike<A>) | null,
    onError?: ((error: unknown) => B | PromiseLike<B>) | null,
  ): Promise<A | B> {
    // An async function that returns this promise passes both. So does `Promise.all`, but it reads `constructor` first.
    this.#use.isAwaited = Boolean(onValue && onError) && !this.#wasRead;
    this.#isDeriving = true;
    const derived = super.then(onValue, onError) as StepPromise<A | B>;
    this.#isDeriving = false;
    derived.#use = this.#use;
    return derived;
  }
}
