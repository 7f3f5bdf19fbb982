/**
 * A request to a service can carry a key, which is the same in all its copies. The service's session sends at most one
 * copy, so a caller that has lost the answer resends the request, and need not know whether it was sent.
 */
import { KEYED_VERB } from "../../../actors/thread/names.ts";
import type { Answer } from "../../../base/api/actor/result.ts";
import {
  actionOf,
  agentOf,
  type Call,
  type ErrorReply,
  errorIn,
  isCall,
} from "../../../base/api/named/call.ts";
import type { RequestKey } from "../../../base/api/named/devices.ts";

/** How often a request is resent after its service's node was lost. */
const LOST_NODE_RETRIES = 3;

/** The message that carries `message` and its key to the service `name`. */
export function withRequestKey(name: string, key: RequestKey, message: unknown): Call {
  return [name, KEYED_VERB, key, message];
}

/** The key and the message inside a {@link withRequestKey}. Any other message has no key. */
export function splitRequestKey(message: unknown): [RequestKey | undefined, unknown] {
  const isKeyed = isCall(message) && actionOf(message) === KEYED_VERB;
  return isKeyed ? [message[2] as RequestKey, message[3]] : [undefined, message];
}

/** The error in a call's answer; undefined if it has none. */
export function errorOfAnswer(answer: object): (Error & { code?: unknown }) | undefined {
  const { value } = answer as { value?: { error: string } };
  return typeof value?.error === "string" ? errorIn(value) : undefined;
}

/** Whether an answer says that the agent's node was lost, rather than what has become of the request. */
export function isNodeLoss(answer: object): boolean {
  return (answer as { value?: ErrorReply }).value?.isNodeLost === true;
}

/** Calls a service with a key. If the service's node is lost, asks its next node, which knows whether the request was sent. */
export async function askService(
  ask: (message: Call) => Promise<Answer>,
  call: Call,
  key: RequestKey,
): Promise<Answer> {
  let answer = await ask(withRequestKey(agentOf(call), key, call));
  for (let retries = 0; retries < LOST_NODE_RETRIES && isNodeLoss(answer); retries++) {
    const next = await ask(withRequestKey(agentOf(call), { ...key, isRepeat: true }, call));
    // A timeout says nothing about the first copy.
    if (next.state === 0) break;
    answer = next;
  }
  return answer;
}
