/** In a strict test mesh, notices a `fetch` with an effect that a replay makes outside its steps. */
import { AsyncLocalStorage } from "node:async_hooks";

type Fetch = typeof globalThis.fetch;
/** Gets the method and URL of a request that is no GET or HEAD. */
type FetchListener = (method: string, url: string) => void;

const listeners = new AsyncLocalStorage<FetchListener | undefined>();
let watchedFetch: Fetch | undefined;

/** Calls `action`, and tells `listener` of its requests, also of those after an `await`. */
export function watchFetches<T>(listener: FetchListener, action: () => T): T {
  // A test may replace `fetch` at any time. A proxy keeps the properties of its mock.
  if (globalThis.fetch !== watchedFetch && typeof globalThis.fetch === "function") {
    watchedFetch = new Proxy(globalThis.fetch, {
      apply(target, self, args: Parameters<Fetch>) {
        report(...args);
        return Reflect.apply(target, self, args);
      },
    });
    globalThis.fetch = watchedFetch;
  }
  return listeners.run(listener, action);
}

/** Starts an operation of a run, such as a step or a model request, whose requests a replay does not repeat. */
export function withoutFetchWatch<T, A>(start: (argument: A) => T, argument: A): T {
  return watchedFetch === undefined ? start(argument) : listeners.run(undefined, start, argument);
}

function report(...[input, init]: Parameters<Fetch>): void {
  const listener = listeners.getStore();
  if (listener === undefined) return;
  const request = input instanceof Request ? input : undefined;
  const method = String(init?.method ?? request?.method ?? "GET").toUpperCase();
  if (method !== "GET" && method !== "HEAD") listener(method, request?.url ?? String(input));
}
