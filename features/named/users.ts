/** Whether a call is made for a user, and what tells one user from another. */

import { createHash } from "node:crypto";
import { InvalidOptionError, type MeshError } from "../../base/api/actor/errors.ts";
import type { CallOrigin } from "../../base/api/named/client-port.ts";
import { MAX_CLIENT_DEPTH } from "../../base/api/protocol/client-frames.ts";
import { encodeValue } from "../../base/api/protocol/json-values.ts";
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
 * Who a user is: the user itself if it is a string, number or bigint, and otherwise its `id`, or else its `sub`. So 7,
 * "7" and `{ id: 7 }` are one user, as a database and a token spell it. Undefined if that value would not tell two
 * users apart. Stored idempotency keys depend on this text. Throws for an id that is an object but not data.
 */
export function identityOf(user: unknown): string | undefined {
  // Only an object is asked for its fields, because `sub` is also a method of every string.
  if (!isObject(user)) return textOf(user);
  const id = user.id ?? user.sub;
  if (!isObject(id)) return textOf(id);
  const text = encodeValue(id, MAX_CLIENT_DEPTH);
  return showsItsData(id) ? text : undefined;
}

/** The identity to which a user's idempotency keys belong. Throws InvalidOptionError if the user has none. */
export function keyOwnerOf(user: unknown): string {
  const identity = identityOf(user);
  if (identity !== undefined) return identity;
  // The error must not quote the user, whose fields may be secret.
  const given = isObject(user) ? "an object without a usable id or sub" : user;
  const expected =
    "a non-empty string, a number, or an object with one as its id or sub, because each user has separate idempotency keys";
  throw new InvalidOptionError("user", given, expected);
}

function isObject(value: unknown): value is Readonly<Record<string, unknown>> {
  return typeof value === "object" && value !== null;
}

/** An empty string and NaN are what a missing id turns into, so they identify no user. */
function textOf(id: unknown): string | undefined {
  if (typeof id === "string") return id === "" ? undefined : id;
  return typeof id === "bigint" || Number.isFinite(id) ? String(id) : undefined;
}

/** False if it has an object without visible fields. All instances of a class with private fields encode alike. */
function showsItsData(value: unknown): boolean {
  if (!isObject(value) || value instanceof Date) return true;
  const fields = Object.values(value);
  return fields.length > 0 && fields.every(showsItsData);
}

/** A short name for `text` that no user with another identity can produce. */
export function scopedTo(identity: string, text: string): string {
  return digestOf(JSON.stringify([identity, text]));
}

/** 144 bits of a hash, in 24 characters. */
export function digestOf(data: string | Uint8Array): string {
  return createHash("sha256").update(data).digest().toString("base64url", 0, 18);
}
