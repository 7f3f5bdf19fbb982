import type { ThreadContext } from "../actors/thread/context.ts";
import { HEADER_VERB } from "../actors/thread/names.ts";
import type { CutDeadLetter } from "../api/mesh/cut.ts";
import { kindOfName } from "../api/named/name.ts";
import { attempt } from "../coordination/primitives/values.ts";

/**
 * Gives the call of a stored dead letter an idempotency key, on a mesh of several nodes. A node that is cut off and its
 * successor both have the letter for a while, and each may replay it. Returns any other message unchanged.
 */
export function withReplayKey(
  { plan, view, codec }: ThreadContext,
  { origin, sequence }: CutDeadLetter,
  call: readonly unknown[],
): readonly unknown[] {
  if (plan.hasNodes !== true) return call;
  const [name, verb, given] = call;
  const hasHeader = verb === HEADER_VERB;
  const [action, ...args] = call.slice(hasHeader ? 3 : 1);
  const kind = view.names?.outline.find((each) => each.name === kindOfName(name as string));
  // A device stores no results, and neither do the runtime's own actions.
  if (kind === undefined || kind.remote || !Object.hasOwn(kind.actions, action as string))
    return call;
  const header = hasHeader ? Object(typeof given === "string" ? { address: given } : given) : {};
  // These calls already have an identity of their own.
  if (header.idempotencyKey ?? header.ticket ?? header.run ?? header.signalRun) return call;
  const idempotencyKey = `dead letter ${origin} ${sequence}`;
  const keyed = [name, HEADER_VERB, { ...header, idempotencyKey }, action, ...args];
  const fits = attempt(() => codec.encodeKeyed(keyed, "message") <= plan.maxPayloadBytes, false);
  return fits ? keyed : call;
}
