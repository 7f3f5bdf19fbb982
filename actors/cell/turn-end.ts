type Callback = (settled: unknown) => void;

/**
 * A handler's result that comes later, like a promise, but ends the turn in the very call that settles it. With a
 * promise, a cycle could commit between the handler's last sends and the end of its turn. It must not be settled
 * before the handler has returned it.
 */
export class TurnEnd implements PromiseLike<unknown> {
  // No list: there is nearly always one listener, and thousands of turns wait at once.
  #onValue: Callback | undefined = undefined;
  #onError: Callback | undefined = undefined;

  /** Registers callbacks that are called synchronously. */
  onSettled(onValue: Callback, onError: Callback): void {
    this.#onValue = both(this.#onValue, onValue);
    this.#onError = both(this.#onError, onError);
  }

  /** Settles with what `step` returns or throws. A step that has to wait again returns another TurnEnd. */
  settleWith(step: () => unknown): void {
    let value: unknown;
    try {
      value = step();
    } catch (error) {
      this.#onError?.(error);
      return;
    }
    if (value instanceof TurnEnd) {
      value.#onValue = this.#onValue;
      value.#onError = this.#onError;
    } else this.#onValue?.(value);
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

/** What an `act` in a batch may return: the rest of its turn, which follows the batch's last action. */
export abstract class DeferredEnd {
  /** Returns the turn's result, or a {@link TurnEnd} if that has to wait. */
  abstract finish(): unknown;
}

function both(first: Callback | undefined, second: Callback): Callback {
  return first === undefined ? second : inOrder(first, second);
}

function inOrder(first: Callback, second: Callback): Callback {
  return (settled) => {
    first(settled);
    second(settled);
  };
}
