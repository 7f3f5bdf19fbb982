import { inspect } from "node:util";
import { isAsyncFunction } from "node:util/types";
import { isPending } from "../actors/events/event-listener.ts";
import { isRefusal } from "../base/api/actor/refusal.ts";
import type { EmittedEvent } from "../base/api/mesh/mesh-events.ts";
import type { EmitListener } from "../base/api/mesh/mesh-listeners.ts";

/**
 * Makes the errors of a test's listeners fail the test, although the mesh only retries them. A failed assertion always does. Any
 * other error does if no later call has succeeded with the same event, so that a test can stage an outage.
 */
export class ListenerErrors {
  readonly #wrappers = new WeakMap<EmitListener, EmitListener>();
  /** The listeners that have not been removed. */
  readonly #active = new Set<EmitListener>();
  /** By listener, event and agent: the last error. */
  readonly #unresolved = new Map<EmitListener, Map<string, Map<string, unknown>>>();
  readonly #exists: (agent: string) => boolean;
  #assertion: unknown;

  /** `exists` says whether the present tree has an agent of this name. */
  constructor(exists: (agent: string) => boolean) {
    this.#exists = exists;
  }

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
    const key = inspect([event.name, event.value], { depth: null });
    const end = (value: unknown): unknown => {
      this.#resolve(listener, key, event);
      return value;
    };
    const fail = (error: unknown): never => {
      this.#resolve(listener, key, event);
      if (!isRefusal(error)) {
        const byEvent = this.#unresolved.getOrInsert(listener, new Map());
        byEvent.getOrInsert(key, new Map()).set(event.agent, error);
      }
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

  #resolve(listener: EmitListener, key: string, { agent, redelivered }: EmittedEvent): void {
    for (const [failed, byEvent] of this.#unresolved) {
      const errors = byEvent.get(key);
      if (errors === undefined || (failed !== listener && this.#active.has(failed))) continue;
      if (errors.delete(agent) || !redelivered) continue;
      // After a rename, the event has failed under its agent's former name.
      const former = errors.keys().find((name) => !this.#exists(name));
      if (former !== undefined) errors.delete(former);
    }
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
    const errors = [...this.#unresolved.values()]
      .flatMap((byEvent) => [...byEvent.values()])
      .flatMap((byAgent) => [...byAgent.values()]);
    this.#unresolved.clear();
    if (errors.length > 0) throw errors[0];
  }
}

/** The first name is that of Node, Chai and Vitest. Jest's errors have `matcherResult`. */
function isAssertion(error: unknown): boolean {
  const { name, matcherResult } = (error ?? {}) as { name?: unknown; matcherResult?: unknown };
  return name === "AssertionError" || matcherResult !== undefined;
}
