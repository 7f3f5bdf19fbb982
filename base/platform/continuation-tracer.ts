import { createHook, executionAsyncResource } from "node:async_hooks";

/** Starts a trace, and returns the function that ends it. See {@link traceContinuations}. */
export type ContinuationTracer = (
  ownerNow: () => number,
  onSwitch: (owner: number) => void,
) => () => void;

/** Resources that run only the code of their creator. */
const PRIVATE_TYPES = new Set(["PROMISE", "Timeout", "Immediate", "TickObject", "Microtask"]);

/**
 * Follows whose code runs after an `await` or in a callback. A promise, timer or socket belongs to `ownerNow()` at its
 * creation, or if that is 0, to the owner of the code that creates it. `onSwitch` gets the owner before each callback,
 * and 0 after it. A socket or the like may also call the listeners of others, so its owner is negated, and that of
 * whatever its callbacks create. Tracing slows every promise of the thread, so end it soon.
 */
export const traceContinuations: ContinuationTracer = (ownerNow, onSwitch) => {
  const owners = new WeakMap<object, number>();
  const runningOwner = (): number => owners.get(executionAsyncResource()) ?? 0;
  const hook = createHook({
    init(_id, type, _trigger, resource) {
      const owner = ownerNow() || runningOwner();
      if (owner !== 0) owners.set(resource, PRIVATE_TYPES.has(type) ? owner : -Math.abs(owner));
    },
    before: () => onSwitch(runningOwner()),
    after: () => onSwitch(0),
  }).enable();
  return () => void hook.disable();
};
