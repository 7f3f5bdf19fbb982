/**
 * The messages between a run (the parent) and a call of another agent that the run awaits (the child).
 *
 *   parent → child   the call, with `parentRun`   its result or error; `waiting` if the child is suspended
 *   parent → child   RESUME about the call        `running`, `waiting`, its result or error, or `none`
 *   parent → child   CANCEL about the call        when the child has ended: its result if it finished, or `none`
 *   child → parent   RESUME with `isChildNotice`  one-way, when a child that has been suspended ends
 *
 * Before it answers `none`, the child's agent takes the copies of the call out of its mailbox, and answers them with
 * `none` too, so the child cannot begin afterwards.
 *
 * An ordinary action also sends CANCEL, about a keyed call of which it cannot recall every copy: see `calls/ordinary-call.ts`.
 */
import { actionOf, argumentsOf, type Call } from "../../../base/api/named/call.ts";
import {
  callOf,
  fieldsOf,
  type HeaderFields,
  headerOf,
  withoutHeader,
} from "../calls/call-header.ts";
import { originOf } from "./stored/kept-runs.ts";
import { CANCEL, keyedRunId, RESUME } from "./stored/records.ts";

/**
 * The priority of requests and notices. In a mailbox they overtake calls of ordinary priority, but on the way there
 * they overtake none.
 */
export const REQUEST_PRIORITY = 2;

/** A reply that reports the child's status instead of its result or error. */
export type ChildStatus =
  // `reason` says what the agent's run waits for, if that has kept the child from beginning.
  // `hasEffects`: the call was an ordinary action that has made calls, which it can undo only in the turn of another copy.
  | { readonly child: "none"; readonly reason?: string; readonly hasEffects?: true }
  | { readonly child: "running"; readonly isStored?: true }
  | { readonly child: "waiting"; readonly isStored: true; readonly untilMs: number };

/** The child has not begun and never will, or has ended by its cancellation. */
export const NO_CHILD: ChildStatus = { child: "none" };
/** The child has begun, and its call will be answered. */
export const RUNNING: ChildStatus = { child: "running" };

/** A parent's request about the call with this action and idempotency key. */
export interface ChildRequest {
  readonly cancels: boolean;
  readonly action: string;
  readonly key: string;
}

/** The origin (see `originOf`) of the child call that a request is about. */
export function childOriginOf({ action, key }: ChildRequest): string {
  return originOf(action, key, () => "");
}

/** Undefined for a reply that has a result or an error. */
export function statusOf(reply: unknown): ChildStatus | undefined {
  return Object(reply).child === undefined ? undefined : (reply as ChildStatus);
}

/** The message for a request of the run `parentRun`. */
export function requestMessage(
  agent: string,
  parentRun: string,
  { cancels, action, key }: ChildRequest,
): Call {
  const header = { run: keyedRunId(agent, action, key), parentRun };
  return callOf(agent, header, cancels ? CANCEL : RESUME, [action, key]);
}

/** The inverse of {@link requestMessage}; undefined for any other message. */
export function requestIn(message: Call): ChildRequest | undefined {
  return requestOf(fieldsOf(headerOf(message)), withoutHeader(message));
}

/** Like {@link requestIn}, for a message that is already split into its header and its call. */
export function requestOf({ run, parentRun }: HeaderFields, call: Call): ChildRequest | undefined {
  if (run === undefined || parentRun === undefined) return undefined;
  const [action, key] = argumentsOf(call) as [string, string];
  return { cancels: actionOf(call) === CANCEL, action, key };
}

/** The message that tells the run `parentRun` of `agent` to ask its waiting children again. */
export function noticeMessage(agent: string, parentRun: string): Call {
  return callOf(agent, { run: parentRun, isChildNotice: true }, RESUME, []);
}
