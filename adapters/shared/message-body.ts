import type { ActorContext } from "../../api/actor/context.ts";

/**
 * The current message as a JSON request body, identical for each attempt. `arrivalMs` is T by the remote system's
 * clock. Throws if the message cannot be serialized.
 */
export function messageBody(
  id: string,
  message: unknown,
  ctx: ActorContext,
  arrivalMs?: number,
): string {
  const { deadlineMs, operation } = ctx.envelope;
  return JSON.stringify(
    {
      id,
      agent: ctx.address,
      message,
      ...(Number.isFinite(deadlineMs) && { deadlineMs }),
      ...(operation !== undefined && {
        operation: {
          id: operation.id,
          verb: operation.verb,
          arrivalMs,
        },
      }),
    },
    withCollections,
  );
}

/** A `JSON.stringify` replacer that writes a Map as an object and a Set as an array, instead of `{}`. */
export function withCollections(_name: string, value: unknown): unknown {
  if (value instanceof Set) return [...value];
  return value instanceof Map ? Object.fromEntries(value) : value;
}
