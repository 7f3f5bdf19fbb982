/** Knows which handler is making a call, so that the mesh can tell a deadlock from an unrelated call. */
export interface HandlerScope {
  run<Result>(message: object, handler: () => Result): Result;
  getStore(): unknown;
}

let current: object | undefined;

/** For runtimes without `AsyncLocalStorage`. It follows a handler until its first `await`. */
export const synchronousScope: HandlerScope = {
  run(message, handler) {
    current = message;
    try {
      return handler();
    } finally {
      current = undefined;
    }
  },
  getStore: () => current,
};
