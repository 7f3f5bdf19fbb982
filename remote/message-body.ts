import type { ActorContext } from "../actors/context.ts";

/** The current message as JSON for the other side: the same text for each attempt. Throws where it is none of JSON. */
export function messageBody(id: string, message: unknown, ctx: ActorContext): string {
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
          // T by the other side's clock.
          ...(operation.localArrivalMs !== undefined && { arrivalMs: operation.localArrivalMs }),
        },
      }),
    },
    withCollections,
  );
}

/** A replacer for `JSON.stringify`, which by itself writes a Map or Set as `{}`: an object and an array. */
export function withCollections(_name: string, value: unknown): unknown {
  if (value instanceof Set) return [...value];
  return value instanceof Map ? Object.fromEntries(value) : value;
}
