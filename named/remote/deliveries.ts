/** Turns the message of a turn into what its device is sent. */
import { createHash } from "node:crypto";
import type { Delivery } from "../../api/named/devices.ts";
import { kindOfName } from "../../thread/names.ts";
import { isCall } from "../calls.ts";
import { Verb } from "../protocol.ts";

/** Characters of an id (132 bits). */
const ID_LENGTH = 22;

/** What a message means for a device. */
export interface Content extends Pick<Delivery, "action" | "args" | "payload"> {
  /** It names the agent or its kind, so its caller expects the reply of a call. */
  readonly isCall: boolean;
}

/** Reads a message for the agent `name`. Anything that is no call of it is a payload. */
export function contentOf(message: unknown, name: string): Content {
  if (!isCall(message) || (message[0] !== name && message[0] !== kindOfName(name)))
    return { isCall: false, payload: message };
  if (message[1] === Verb.MESSAGE) return { isCall: true, payload: message[2] };
  const [action, ...args] = message.slice(message[1] === Verb.LISTED ? 3 : 1);
  return typeof action === "string"
    ? { isCall: true, action, args }
    : { isCall: false, payload: message };
}

let last = { originId: "", id: "" };

/** The id by which a device knows a message: the same on every worker and node, and for every attempt. */
export function deliveryIdOf(originId: string): string {
  // All agents of an operation ask for the same one.
  if (last.originId !== originId) {
    const id = createHash("sha256").update(originId).digest("base64url").slice(0, ID_LENGTH);
    last = { originId, id };
  }
  return last.id;
}
