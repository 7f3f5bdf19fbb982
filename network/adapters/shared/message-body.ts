import type { ActorContext } from "../../../api/actor/context.ts";
import { withCollections } from "../../../platform/json-collections.ts";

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
  const body = {
    id,
    agent: ctx.address,
    message,
    ...(Number.isFinite(deadlineMs) && { deadlineMs }),
    ...(operation && { operation: { id: operation.id, verb: operation.verb, arrivalMs } }),
  };
  return JSON.stringify(body, withCollections);
}
