/**
 * An action's error normally means that its call has had no effect. An undecided one does not: the call's run continues,
 * or the action was cut off between its own calls. No calling action may take that for a failure, and compensate.
 */

const undecidedErrors = new WeakSet<object>();

/** Marks `error` as undecided, and returns it. */
export function undecided<T extends Error>(error: T): T {
  undecidedErrors.add(error);
  return error;
}

/** Whether {@link undecided} has marked the error. */
export function isUndecided(error: unknown): boolean {
  return undecidedErrors.has(error as object);
}
