import { AsyncLocalStorage } from "node:async_hooks";
import { ACCEPTED, DROPPED, REJECTED } from "../../base/api/actor/receipt.ts";
import { isRefusal } from "../../base/api/actor/refusal.ts";
import type { EmittedEvent } from "../../base/api/mesh/mesh-events.ts";
import type { EmitListener } from "../../base/api/mesh/mesh-listeners.ts";
import type { Scheduler } from "../../base/platform/scheduler.ts";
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

/** The call to which the running code belongs, unless its listener has been synchronous so far. */
const asyncCalls = new AsyncLocalStorage<ListenerCall>();

/** A function that the app has given to `mesh.on("emit")`. */
export class EventListener {
  readonly callback: EmitListener;
  readonly retries: RetryPacer;
  isRemoved = false;
  /** Whether it has ever returned a promise; undefined before its first call. Following a call costs more than a synchronous one. */
  #isAsync: boolean | undefined;
  /** Made ahead, so that a call which succeeds at once allocates nothing. */
  #nextCall: ListenerCall = new ListenerCall(this);
  #isRunning = false;

  constructor(callback: EmitListener, later: Scheduler) {
    this.callback = callback;
    this.retries = new RetryPacer(later);
  }

  /** Calls the function. Undefined if it has succeeded at once. */
  invoke(event: EmittedEvent): ListenerCall | undefined {
    const { callback } = this;
    const call = this.#nextCall;
    const isFollowed = this.#isAsync !== false;
    this.#isRunning = true;
    try {
      const result = isFollowed ? asyncCalls.run(call, callback, event) : callback(event);
      if (isPending(result)) call.result = result;
      this.#isAsync ||= call.result !== undefined;
      if (isRefusal(result)) call.result = Promise.resolve(result);
    } catch (error) {
      call.result = Promise.reject(error);
    }
    this.#isRunning = false;
    // The work that a followed call has begun keeps that call, so it cannot be used again.
    if (isFollowed || call.result !== undefined) this.#nextCall = new ListenerCall(this);
    else call.isStopping = false;
    return call.result === undefined ? undefined : call;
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
