import { AsyncLocalStorage } from "node:async_hooks";
import { isAsyncFunction } from "node:util/types";
import { ACCEPTED, DROPPED, REJECTED } from "../../api/actor/receipt.ts";
import { isRefusal } from "../../api/actor/refusal.ts";
import type { EmittedEvent } from "../../api/mesh/mesh-events.ts";
import type { EmitListener } from "../../api/mesh/mesh-listeners.ts";
import type { Scheduler } from "../../platform/scheduler.ts";
import { RetryPacer } from "./retry-pacer.ts";

/** A call of a listener that has thrown, or has returned a promise or a refusal. */
export class ListenerCall {
  readonly listener: EventListener;
  result: PromiseLike<unknown> | undefined;
  /** Ms of the mesh clock. */
  startedMs = 0.5;
  isSettled = false;
  /** It has called `mesh.stop()`. */
  isStopping = false;
  /** Counts the call as a success, although its promise is open. */
  finish: (() => void) | undefined;

  constructor(listener: EventListener) {
    this.listener = listener;
  }
}

/** The call of an `async` listener to which the running code belongs. */
const asyncCalls = new AsyncLocalStorage<ListenerCall>();

/** A function that the app has given to `mesh.on("emit")`. */
export class EventListener {
  readonly callback: EmitListener;
  readonly retries: RetryPacer;
  isRemoved = false;
  readonly #isAsync: boolean;
  /** Made ahead, so that a call which succeeds at once allocates nothing. */
  #nextCall: ListenerCall = new ListenerCall(this);
  #isRunning = false;

  constructor(callback: EmitListener, later: Scheduler) {
    this.callback = callback;
    this.retries = new RetryPacer(later);
    this.#isAsync = isAsyncFunction(callback);
  }

  /** Calls the function. Undefined if it has succeeded at once. */
  invoke(event: EmittedEvent): ListenerCall | undefined {
    const { callback } = this;
    const call = this.#nextCall;
    this.#isRunning = true;
    try {
      const result = this.#isAsync ? asyncCalls.run(call, callback, event) : callback(event);
      if (isPending(result)) call.result = result;
      else if (isRefusal(result)) call.result = Promise.resolve(result);
    } catch (error) {
      call.result = Promise.reject(error);
    }
    this.#isRunning = false;
    if (call.result === undefined) {
      call.isStopping = false;
      return undefined;
    }
    this.#nextCall = new ListenerCall(this);
    return call;
  }

  /** If the running code is a call of this listener, it counts as finished. Otherwise it and the stop would await each other. */
  onStopCalled(): void {
    const call = this.#isRunning ? this.#nextCall : asyncCalls.getStore();
    if (call?.listener !== this) return;
    call.isStopping = true;
    if (call.finish !== undefined) queueMicrotask(call.finish);
  }
}

/** Whether a listener's result has to be awaited. The receipt of a `mesh.tell` that forwards the event has usually settled. */
export function isPending(result: unknown): result is PromiseLike<unknown> {
  if (result === undefined || result === ACCEPTED || result === REJECTED || result === DROPPED)
    return false;
  return typeof (result as PromiseLike<unknown> | null)?.then === "function";
}
