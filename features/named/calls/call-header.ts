/** What a call says about its caller. A call without any such information has no header. */

import { InvalidOptionError, type MeshError } from "../../../base/api/actor/errors.ts";
import type { Call } from "../../../base/api/named/call.ts";
import type { CallOrigin } from "../../../base/api/named/client-port.ts";
import type { RequestKey } from "../../../base/api/named/devices.ts";
import { errorAbout } from "../error-subjects.ts";
import { keyOwnerOf, MAX_RESULT_BYTES, scopedTo, userOf } from "../users.ts";
import { Verb } from "./protocol.ts";

/** Longest idempotency key, bytes. */
const MAX_KEY_BYTES = 512;

/** The code of the error for a call with `mustExist`. */
export const NOT_FOUND = "MESH_NOT_FOUND";

/** The long form of a {@link CallHeader}. */
export interface HeaderFields extends CallOrigin {
  readonly idempotencyKey?: string | undefined;
  /** The call fails with MESH_NOT_FOUND instead of creating an agent that does not exist. */
  readonly mustExist?: boolean;
  /**
   * The calling action's history generated the idempotency key. A repeat may then have other arguments, and the result of
   * a call that changes nothing is not stored.
   */
  readonly isRunCall?: boolean;
  /** With `isRunCall`: the calling action is no run, so its key does not make this call one either. */
  readonly isOrdinaryCall?: boolean;
  /** The id of a stored run to continue. The call applies only if the run's count of failures equals `failures`. */
  readonly run?: string;
  readonly failures?: number;
  /** Counts an operator's cancellations of a run that is already cancelled, so that each interrupts the run once. */
  readonly cancelNumber?: number;
  /** The run named in `run` will not be retried, and is to be deleted. */
  readonly isOutdated?: boolean;
  /** The cancellation is an operator's, and not a parent's or an interrupting call's. */
  readonly isCommand?: boolean;
  /** In the dead letter of a signal: the id of the only run that may receive it. */
  readonly signalRun?: string;
  /** The id of the parent run that awaits this call, or that asks about its child run: see `runs/child-protocol.ts`. */
  readonly parentRun?: string;
  /** The timeout of the calling action's call, ms. The called action's own deadline does not shorten it. */
  readonly timeoutMs?: number;
  /**
   * The parent run is resending a call that got no answer. A child run that has failed then returns its error instead
   * of retrying.
   */
  readonly isJoin?: boolean;
  /** The agent has stored a run for an earlier copy of this call. If that run is gone, the call must not begin again. */
  readonly mustJoin?: boolean;
  /** The caller may cancel this keyed call with a request, and understands the answer `none`: see `runs/child-protocol.ts`. */
  readonly isWithdrawable?: boolean;
  /** The caller has aborted this keyed call, and sends this copy only so that an earlier one's action can undo its calls. */
  readonly isAborted?: boolean;
  /** The call tells the run named in `run` that one of its child runs has ended. */
  readonly isChildNotice?: boolean;
  /** The key of an operation for services. */
  readonly requestKey?: RequestKey;
}

/** A call's header. Between agents it is usually just the caller's address, which keeps the message small. */
export type CallHeader = string | HeaderFields;

/** The header in its long form. */
export function fieldsOf(header: CallHeader | undefined): HeaderFields {
  return typeof header === "object" ? header : { address: header };
}

/** Whether the agent of a call with this header recognises a copy of the call, by its idempotency key or a client's ticket. */
export function isSafeToRepeat(header: CallHeader | undefined): boolean {
  return typeof header === "object" && (header.idempotencyKey ?? header.ticket) !== undefined;
}

/** The header with an idempotency key. Throws InvalidOptionError unless that is text of 1 to 512 bytes. */
export function withKey(header: CallHeader | undefined, key: unknown): CallHeader {
  const isText = typeof key === "string" && key !== "" && key.isWellFormed();
  if (!isText || Buffer.byteLength(key) > MAX_KEY_BYTES)
    throw new InvalidOptionError("idempotencyKey", key, `text of 1 to ${MAX_KEY_BYTES} bytes`);
  return { ...fieldsOf(header), idempotencyKey: key };
}

/**
 * Adds the option `user` to a header. An idempotency key in the header is scoped to that user, so users cannot collide.
 */
export function withUser(header: CallHeader | undefined, user: unknown): CallHeader {
  const fields: HeaderFields = { ...(header && fieldsOf(header)), ...userOf({ user }) };
  if (fields.idempotencyKey === undefined) return fields;
  const identity = keyOwnerOf(user);
  const quota = { owner: scopedTo(identity, ""), maxBytes: MAX_RESULT_BYTES };
  return { ...fields, idempotencyKey: scopedTo(identity, fields.idempotencyKey), quota };
}

/** The header for the option `create`. Throws InvalidOptionError. */
export function withCreate(
  header: CallHeader | undefined,
  create: unknown,
): CallHeader | undefined {
  if (typeof create !== "boolean") throw new InvalidOptionError("create", create, "true or false");
  return create ? header : { ...fieldsOf(header), mustExist: true };
}

/** The error for a call with `mustExist`. */
export function notFound(name: string): MeshError {
  return errorAbout(
    NOT_FOUND,
    { agent: name },
    `${name} does not exist, and the call has create: false`,
  );
}

/** The message for a call. A spread grows its array item by item, so the usual lengths are written out. */
export function callOf(
  name: string,
  header: CallHeader | undefined,
  action: string | number,
  args: readonly unknown[],
): Call {
  if (header === undefined) {
    if (args.length === 0) return [name, action];
    if (args.length === 1) return [name, action, args[0]];
    return args.length === 2 ? [name, action, args[0], args[1]] : [name, action, ...args];
  }
  if (args.length === 0) return [name, Verb.HEADER, header, action];
  if (args.length === 1) return [name, Verb.HEADER, header, action, args[0]];
  if (args.length === 2) return [name, Verb.HEADER, header, action, args[0], args[1]];
  return [name, Verb.HEADER, header, action, ...args];
}

/** The header of a message, if it has one. */
export function headerOf(call: Call): CallHeader | undefined {
  return call[1] === Verb.HEADER ? (call[2] as CallHeader) : undefined;
}

/** A message as the plain `[name, action, ...args]`. */
export function withoutHeader(call: Call): Call {
  if (call[1] !== Verb.HEADER) return call;
  const action = call[3] as string;
  if (call.length === 4) return [call[0], action];
  if (call.length === 5) return [call[0], action, call[4]];
  if (call.length === 6) return [call[0], action, call[4], call[5]];
  return [call[0], action, ...call.slice(4)];
}
