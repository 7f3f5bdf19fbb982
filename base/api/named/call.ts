/** A call of a named agent as a message, and the result in its answer. */

import { reviveError } from "../actor/error-details.ts";
import { MeshError, UndeliverableError } from "../actor/errors.ts";
import { dataOf, RefusalError, type SentRefusal } from "../actor/refusal.ts";
import { type Answer, ready } from "../actor/result.ts";

/**
 * A call of a named agent as a message: `[name, action, ...args]`.
 *
 * - Without an action, it wakes the agent to run a scheduled call.
 * - With only a kind as its name, it is for whichever agent of that kind is in the registry row that it is sent to.
 * - A number in place of the action is an internal request, listed in `features/named/calls/protocol.ts`.
 */
export type Call = readonly [name: string, action?: string | number, ...args: unknown[]];

/** Whether a message has the form of a call. */
export function isCall(message: unknown): message is Call {
  return Array.isArray(message) && typeof message[0] === "string";
}

/** The agent that a call is for: `kind:key`, or only its kind. */
export function agentOf(call: Call): string {
  return call[0];
}

/** A call's action or verb; undefined for a wake. */
export function actionOf(call: Call): Call[1] {
  return call[1];
}

/** The arguments of a call without a header. */
export function argumentsOf(call: Call): unknown[] {
  return call.slice(2);
}

/** Whether a call only wakes its agent, to run a scheduled call. */
export function isWake(call: Call): boolean {
  return call.length === 1;
}

/** The reply of an action that has thrown. */
export interface ErrorReply {
  /** `ErrorDetails` as JSON. */
  readonly error: string;
  readonly refusal?: SentRefusal;
  /** The caller's own node has made this reply, because the agent's node was lost before it answered. */
  readonly isNodeLost?: true;
  /** The call may still take effect, or has had part of it. */
  readonly isUndecided?: true;
  /** Set if the error is the call's own timeout, which its agent has foreseen and explained: that timeout, ms. */
  readonly timeoutMs?: number;
}

/** Fields of a reply that say which events the agent emitted before it, so that a client can keep both in order. */
export interface EventPlace {
  /** The position of the agent's last event. */
  readonly position: number;
  /** The serial number of the agent's last volatile event, which has no position. Absent if there has been none. */
  readonly serial?: number;
}

/** Stands for a reply that does not fit a message, and has to be fetched from its worker. */
export interface LargeReply {
  /** The id under which the worker keeps the reply. */
  readonly large: string;
  /** The reply's size, bytes. */
  readonly length: number;
}

/**
 * Rebuilds the error that an action threw. A refusal becomes a RefusalError, so a calling agent that does not catch it
 * refuses too.
 */
export function errorIn({ error, refusal }: ErrorReply): Error & { readonly code?: unknown } {
  const revived = reviveError(JSON.parse(error));
  if (refusal === undefined) return revived;
  const data = dataOf(refusal);
  Object.assign(
    revived,
    { code: refusal.code, message: refusal.message },
    data !== undefined && { data },
  );
  return Object.setPrototypeOf(revived, RefusalError.prototype);
}

/** TRANSIT if the reply is a timeout that the agent has foreseen, and otherwise the same answer. */
export function withTransit(answer: Answer): Answer {
  const reply = Object(answer.state === 1 && answer.value) as ErrorReply;
  if (reply.timeoutMs === undefined) return answer;
  return { state: 0, waitedMs: reply.timeoutMs, reason: errorIn(reply).message };
}

/** READY with the result of a call, or else its TRANSIT or CONFLICT. Throws the action's error. */
export function answerOf(given: Answer, call: Call): Answer {
  const answer = withTransit(given);
  return answer.state === 1 ? ready(resultOf(answer, call)) : answer;
}

/** The result in the answer to a call. Throws the action's error, or MESH_TIMEOUT. */
export function resultOf(answer: Answer, [name, action]: Call): unknown {
  if (answer.state === 1) {
    const reply = answer.value as { result?: unknown; error?: string } | null;
    if (typeof reply !== "object" || reply === null) return reply;
    if ("large" in reply) {
      const text = `${name} has run ${action}, but a result above maxPayloadBytes needs a direct call`;
      throw new MeshError("MESH_PAYLOAD_TOO_LARGE", text);
    }
    if (reply.error === undefined) return reply.result;
    const error = errorIn(reply as ErrorReply);
    if ("timeoutMs" in reply) throw new MeshError("MESH_TIMEOUT", error.message);
    if (error.code !== "MESH_DEADLINE") throw error;
    // The action saw the call's deadline before the caller's own timer did.
    throw new MeshError("MESH_TIMEOUT", `${name} did not finish ${action} within timeoutMs`);
  }
  if (answer.state === -1) throw new UndeliverableError(name, answer.conflict.type);
  const text = `${name} did not answer ${action} within ${Math.round(answer.waitedMs)} ms (timeoutMs); it may still have run`;
  throw new MeshError("MESH_TIMEOUT", text);
}
