type Callback = (settled: unknown) => void;

/**
 * A handler's result that comes later, like a promise, but ends the turn in the very call that settles it. With a
 * promise, a cycle could commit between the handler's last sends and the end of its turn. It must not be settled
 * before the handler has returned it.
 */
export class TurnEnd implements PromiseLike<unknown> {
  #listeners: (readonly [onValue: Callback, onError: Callback])[] = [];

  /** Registers callbacks that are called synchronously. */
  onSettled(onValue: Callback, onError: Callback): void {
    this.#listeners.push([onValue, onError]);
  }

  /** Settles with what `step` returns or throws. A step that has to wait again returns another TurnEnd. */
  settleWith(step: () => unknown): void {
    let value: unknown;
    try {
      value = step();
    } catch (error) {
      for (const [, onError] of this.#listeners) onError(error);
      return;
    }
    if (value instanceof TurnEnd) value.#listeners = this.#listeners;
    else for (const [onValue] of this.#listeners) onValue(value);
  }

  // biome-ignore lint/suspicious/noThenProperty: the runtime recognizes a waiting turn by it
  then<R = unknown, E = never>(
    fulfilled?: ((value: unknown) => R | PromiseLike<R>) | null,
    rejected?: ((reason: unknown) => E | PromiseLike<E>) | null,
  ): Promise<R | E> {
    return new Promise((resolve, reject) => this.onSettled(resolve, reject)).then(
      fulfilled,
      rejected,
    );
  }
}
