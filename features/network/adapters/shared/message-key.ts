import { createHash } from "node:crypto";
import type { ActorContext } from "../../../../base/api/actor/context.ts";

/** Characters per key (132 bits). */
const KEY_LENGTH = 22;

/**
 * The idempotency key of the current message at this agent. It is the same for every delivery and retry, on any node,
 * and for a second attempt of an operation. Every other message has a different key, even in a later run.
 */
export function messageKey(ctx: ActorContext): string {
  const digest = createHash("sha256")
    .update(`${ctx.envelope.originId} ${ctx.address}`)
    .digest("base64url");
  return `msg_${digest.slice(0, KEY_LENGTH)}`;
}
