/** Whether a call is made for a user, and what tells one user from another. */

import { createHash } from "node:crypto";
import type { MeshError } from "../api/actor/errors.ts";
import type { CallOrigin } from "../api/named/client-port.ts";
import { MAX_CLIENT_DEPTH } from "../api/protocol/client-frames.ts";
import { encodeValue } from "../api/protocol/json-values.ts";
import { errorAbout } from "./error-subjects.ts";

/** The default limit on the results that an agent stores for one user's idempotency keys in a day, bytes. */
export const MAX_RESULT_BYTES: number = 16 * 1024 * 1024;

/** The code of the error for a user who is not allowed. */
export const FORBIDDEN = "MESH_FORBIDDEN";

/**
 * The error for a user who may not call `action` of an agent, or, if `action` is undefined, may not subscribe to the
 * agent.
 */
export function forbidden(name: string, action?: string): MeshError {
  const quoted = (text: string): string => JSON.stringify(text.slice(0, 80));
  const verb = action === undefined ? "subscribe to" : `call ${quoted(action)} of`;
  return errorAbout(FORBIDDEN, { agent: name, action }, `not allowed to ${verb} ${quoted(name)}`);
}

/** Whether permissions apply to a call with this header, or to this subscriber. */
export function hasUser(origin: CallOrigin | string | undefined): origin is CallOrigin {
  return typeof origin === "object" && (origin.user !== undefined || origin.isAnonymous === true);
}

/**
 * Sets `isAnonymous` if the field `user` is present but undefined. Such a call must not get the server's unrestricted
 * rights.
 */
export function markAnonymous<Origin extends CallOrigin>(origin: Origin): Origin {
  return origin.user === undefined && "user" in origin ? { ...origin, isAnonymous: true } : origin;
}

/** Only the fields of an origin that name its user. */
export function userOf(origin: CallOrigin): CallOrigin {
  const { user, isAnonymous } = markAnonymous(origin);
  return isAnonymous ? { isAnonymous } : user === undefined ? {} : { user };
}

/**
 * A user's identity as text: its `id`, or else its `sub`, or else the whole value. Throws if that is not plain data.
 */
export function identityOf(user: unknown): string {
  const { id, sub } = Object(user);
  const identity = id ?? sub ?? user ?? "";
  return typeof identity === "object" ? encodeValue(identity, MAX_CLIENT_DEPTH) : `${identity}`;
}

/** A short name for `text` that no user with another identity can produce. */
export function scopedTo(identity: string, text: string): string {
  return digestOf(JSON.stringify([identity, text]));
}

/** 144 bits of a hash, in 24 characters. */
export function digestOf(data: string | Uint8Array): string {
  return createHash("sha256").update(data).digest().toString("base64url", 0, 18);
}
