import { inspect } from "node:util";
import { isAsyncFunction } from "node:util/types";
import { isPending } from "../actors/events/event-listener.ts";
import { isRefusal } from "../api/actor/refusal.ts";
import type { EmittedEvent } from "../api/mesh/mesh-events.ts";
import type { EmitListener } from "../api/mesh/mesh-listeners.ts";

/**
 * Makes the errors of a test's listeners fail the test, although the mesh only retries them. A failed assertion always does. Any
 * other error does if no later call has succeeded with the same event, so that a test can stage an outage.
 */
export class ListenerErrors {
  readonly #wrappers = new WeakMap<EmitListener, EmitListener>();
  /** The listeners that have not been removed. */
  readonly #active = new Set<EmitListener>();
  /** By listener and event: the last error. */
  readonly #unresolved = new Map<EmitListener, Map<string, unknown>>();
  #assertion: unknown;

  /** Returns the function to add to the mesh in place of `listener`. */
  watch(listener: EmitListener): EmitListener {
    const call = (event: EmittedEvent): unknown => this.#call(listener, event);
    const wrapper = isAsyncFunction(listener) ? async (event: EmittedEvent) => call(event) : call;
    this.#active.add(listener);
    return this.#wrappers.getOrInsert(listener, wrapper);
  }

  /** Call when a listener is removed. Any other may then resolve its errors. */
  unwatch(listener: EmitListener): void {
    this.#active.delete(listener);
  }

  #call(listener: EmitListener, event: EmittedEvent): unknown {
    // Before the call, which may change the value.
    const key = inspect([event.agent, event.name, event.value], { depth: null });
    const end = (value: unknown): unknown => {
      this.#resolve(listener, key);
      return value;
    };
    const fail = (error: unknown): never => {
      if (isRefusal(error)) this.#resolve(listener, key);
      else this.#unresolved.getOrInsert(listener, new Map()).set(key, error);
      if (isAssertion(error)) this.#assertion ??= error;
      throw error;
    };
    try {
      const result = listener(event);
      return isPending(result) ? Promise.resolve(result).then(end, fail) : end(result);
    } catch (error) {
      return fail(error);
    }
  }

  #resolve(listener: EmitListener, key: string): void {
    for (const [failed, errors] of this.#unresolved)
      if (failed === listener || !this.#active.has(failed)) errors.delete(key);
  }

  /** Throws the first assertion that has failed since the last call. */
  throwAssertion(): void {
    const error = this.#assertion;
    this.#assertion = undefined;
    if (error === undefined) return;
    this.#unresolved.clear();
    throw error;
  }

  /** Throws the error of an event that its listener has never finished, once. */
  throwUnresolved(): void {
    const errors = [...this.#unresolved.values()].flatMap((byEvent) => [...byEvent.values()]);
    this.#unresolved.clear();
    if (errors.length > 0) throw errors[0];
  }
}

/** The first name is that of Node, Chai and Vitest. Jest's errors have `matcherResult`. */
function isAssertion(error: unknown): boolean {
  const { name, matcherResult } = (error ?? {}) as { name?: unknown; matcherResult?: unknown };
  return name === "AssertionError" || matcherResult !== undefined;
}
