/** A promise that reports when something begins to wait for it. `await` calls `then` of any subclass. */
class WatchedPromise<T> extends Promise<T> {
  onAwait: (() => void) | undefined;

  static override get [Symbol.species](): PromiseConstructor {
    return Promise;
  }

  // biome-ignore lint/suspicious/noThenProperty: it is a promise
  override then<R = T, E = never>(
    onValue?: ((value: T) => R | PromiseLike<R>) | null,
    onError?: ((error: unknown) => E | PromiseLike<E>) | null,
  ): Promise<R | E> {
    this.onAwait?.();
    return super.then(onValue, onError);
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
  readonly #awaited = new Set<Call>();
  #outcomes: (() => void)[] = [];

  /** `wake` is called when a call is awaited or has an outcome. */
  constructor(wake: () => void) {
    this.#wake = wake;
  }

  /** Whether the test waits for a call that has no outcome yet. */
  get isAwaited(): boolean {
    return this.#awaited.size > 0;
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
    promise.onAwait = () => {
      if (!this.#open.has(call)) return;
      this.#awaited.add(call);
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
