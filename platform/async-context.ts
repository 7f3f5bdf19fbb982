/** What Node knows of the origin of the running code. */
import { AsyncLocalStorage, executionAsyncId, executionAsyncResource } from "node:async_hooks";
import { types } from "node:util";

/** Up to Node 22, its first use makes every promise of the thread slower, so only turns that need it use it. */
const scopes = new AsyncLocalStorage<object>();

/** Calls `work`. Its code, and the continuations and callbacks that it starts, get `scope` from {@link currentScope}. */
export function runInScope<Result>(scope: object, work: () => Result): Result {
  return scopes.run(scope, work);
}

/** The scope in which the running code was started; undefined if there was none. */
export function currentScope(): object | undefined {
  return scopes.getStore();
}

/** Whether the event loop has called the running code, as for a socket or a timer. Code after an `await` is not such code. */
export function isInCallback(): boolean {
  return executionAsyncId() !== 0 && !types.isPromise(executionAsyncResource());
}
