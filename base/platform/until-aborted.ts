/** Settles like `promise`, or rejects with the reason of a signal that aborts first. An abort before the call is not seen. */
export function untilAborted<T>(promise: Promise<T>, signals: readonly AbortSignal[]): Promise<T> {
  return new Promise((resolve, reject) => {
    const onAbort = ({ target }: Event): void => reject((target as AbortSignal).reason);
    for (const signal of signals) signal.addEventListener("abort", onAbort, { once: true });
    const done = (): void => {
      for (const signal of signals) signal.removeEventListener("abort", onAbort);
    };
    promise.then(resolve, reject).finally(done);
  });
}

/** Settles like `promise`, or resolves to undefined when `signal` aborts. */
export function unlessAborted<T>(promise: Promise<T>, signal: AbortSignal): Promise<T | undefined> {
  return new Promise((resolve, reject) => {
    const leave = (): void => resolve(undefined);
    signal.addEventListener("abort", leave, { once: true });
    promise.then(resolve, reject).finally(() => signal.removeEventListener("abort", leave));
  });
}
